import { DAY_MS, MIB } from '@synkti/core/units';
import { z } from 'zod';
import { AwsError } from '../wire/error.ts';
import { jsonAction, jsonService } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';

/** With the names of CloudWatch Logs. */
interface LogEvent {
  readonly logStreamName: string;
  readonly timestamp: number;
  readonly message: string;
}

/** Events that a group keeps. It deletes the oldest ones first. */
const MAX_EVENTS = 100_000;
const MAX_BATCH_EVENTS = 10_000;
const MAX_BATCH_BYTES = MIB;
/** CloudWatch adds this number of bytes per event. */
const EVENT_BYTES = 26;
const PAGE = 10_000;

/** The log groups of CloudWatch Logs, with their streams and events. */
export class LogGroups {
  readonly #groups = new Map<string, { readonly streams: Set<string>; events: LogEvent[] }>();

  /** Does nothing when the group exists. */
  create(group: string): void {
    if (!this.#groups.has(group)) this.#groups.set(group, { streams: new Set(), events: [] });
  }

  delete(group: string): void {
    this.#groups.delete(group);
  }

  /** Returns the events of a group in the order of their time. @throws AwsError */
  events(group: string): readonly LogEvent[] {
    return this.#find(group).events;
  }

  /** @throws AwsError */
  createStream(group: string, stream: string): void {
    const { streams } = this.#find(group);
    if (streams.has(stream)) {
      throw new AwsError('ResourceAlreadyExistsException', 'The specified log stream already exists');
    }
    streams.add(stream);
  }

  /** @throws AwsError */
  put(group: string, stream: string, batch: readonly Omit<LogEvent, 'logStreamName'>[]): void {
    const found = this.#find(group);
    if (!found.streams.has(stream)) {
      throw new AwsError('ResourceNotFoundException', 'The specified log stream does not exist.');
    }
    const bytes = batch.reduce((sum, { message }) => sum + Buffer.byteLength(message) + EVENT_BYTES, 0);
    if (bytes > MAX_BATCH_BYTES) throw invalid(`Upload too large: ${bytes} bytes exceeds limit of ${MAX_BATCH_BYTES}`);
    if (batch.some(({ timestamp }, index) => timestamp < (batch[index - 1]?.timestamp ?? 0))) {
      throw invalid('Log events in a single PutLogEvents request must be in chronological order.');
    }
    if ((batch.at(-1)?.timestamp ?? 0) - (batch[0]?.timestamp ?? 0) > DAY_MS) {
      throw invalid('The batch of log events in a single PutLogEvents request cannot span more than 24 hours.');
    }
    const events = [...found.events, ...batch.map((event) => ({ logStreamName: stream, ...event }))];
    found.events = events.sort((a, b) => a.timestamp - b.timestamp).slice(-MAX_EVENTS);
  }

  /** Adds the newest event of a service that writes without the API. Does nothing when the group does not exist. */
  append(group: string, event: LogEvent): void {
    const events = this.#groups.get(group)?.events;
    if (events !== undefined && events.push(event) > MAX_EVENTS) events.shift();
  }

  #find(group: string) {
    const found = this.#groups.get(group);
    if (found === undefined) {
      throw new AwsError('ResourceNotFoundException', 'The specified log group does not exist.');
    }
    return found;
  }
}

const invalid = (message: string): AwsError => new AwsError('InvalidParameterException', message);

const group = z.string().regex(/^[\w./#-]{1,512}$/);
const stream = z.string().regex(/^[^:*]{1,512}$/);

/** CloudWatch Logs: writes events, and reads them as `aws logs tail` does. */
export const logsService = (groups: LogGroups): Service =>
  jsonService({
    name: 'logs',
    targetPrefix: 'Logs_20140328',
    actions: {
      CreateLogStream: jsonAction({ logGroupName: group, logStreamName: stream }, (input) => {
        groups.createStream(input.logGroupName, input.logStreamName);
        return {};
      }),
      PutLogEvents: jsonAction(
        {
          logGroupName: group,
          logStreamName: stream,
          logEvents: z
            .array(z.strictObject({ timestamp: z.int().min(0), message: z.string().min(1) }))
            .min(1)
            .max(MAX_BATCH_EVENTS),
          sequenceToken: z.string().optional(),
        },
        ({ logGroupName, logStreamName, logEvents }) => {
          groups.put(logGroupName, logStreamName, logEvents);
          return { nextSequenceToken: 'ignored' };
        },
      ),
      FilterLogEvents: jsonAction(
        {
          logGroupName: group,
          logStreamNamePrefix: stream.optional(),
          startTime: z.int().optional(),
          endTime: z.int().optional(),
          interleaved: z.boolean().optional(),
          limit: z.int().min(1).max(PAGE).default(PAGE),
          nextToken: z.string().regex(/^\d+$/).optional(),
        },
        ({ logGroupName, logStreamNamePrefix: prefix = '', startTime = 0, endTime, limit, nextToken }) => {
          const found = groups
            .events(logGroupName)
            .map((event, index) => ({ ...event, ingestionTime: event.timestamp, eventId: String(index) }))
            .filter(({ logStreamName }) => logStreamName.startsWith(prefix))
            .filter(({ timestamp }) => timestamp >= startTime && timestamp < (endTime ?? Number.POSITIVE_INFINITY));
          const from = Number(nextToken ?? 0);
          const end = from + limit;
          return {
            events: found.slice(from, end),
            ...(end < found.length ? { nextToken: String(end) } : {}),
          };
        },
      ),
    },
  });
