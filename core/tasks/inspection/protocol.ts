/**
 * How users look into a running task. The bucket carries everything, outside `tasks/`, so that it is a right of its own:
 *
 *     inspection/requests/<instance>.bell    changes after each change in the folder of that name
 *     inspection/requests/<instance>/<id>    a Request, which its client writes again for as long as it waits
 *     inspection/claims/<id>                 decides whether a command runs
 *     inspection/copies/<id>                 the files that the client already has (blocks.ts)
 *     inspection/answers/<id>/<n>            the parts of the answer, from 0 up (frames.ts)
 *
 * A node with tasks reads only its bell, because a listing costs twelve times as much. It answers a request until its
 * work is done, or until the request is deleted or too old by the clock of S3.
 *
 * The node creates the claim before it starts a command, and a client that gives up tries to create it too. Only one
 * succeeds, so the client knows whether its command has started. Claims stay until they expire, so no late or repeated
 * request can run again. The client deletes its other objects.
 */
import { FORMAT } from '../../formats.ts';
import type { Result } from '../../result.ts';
import { type Field, orNull, type ReadBy, type Readers } from '../../spec/field.ts';
import type { Spec } from '../../spec/spec.ts';
import { HOUR_MS, MIB, SECOND_MS } from '../../units.ts';
import { argument, BOUNDS, bytes, fencingToken, readBounded, TASK_KEY } from '../queue/fields.ts';
import { LOG_PLACE } from '../queue/reports/live-log.ts';

export const INSPECTION = 'inspection/';
export const bellKey = (instanceId: string): string => `${INSPECTION}requests/${instanceId}.bell`;
export const requestPrefix = (instanceId: string): string => `${INSPECTION}requests/${instanceId}/`;
export const claimKey = (id: string): string => `${INSPECTION}claims/${id}`;
export const copyKey = (id: string): string => `${INSPECTION}copies/${id}`;
export const answerPrefix = (id: string): string => `${INSPECTION}answers/${id}/`;

export const offersInspection = ({ workloads }: Pick<Spec, 'workloads'>): boolean =>
  workloads.some((workload) => workload.kind === 'tasks' && workload.inspection === true);

/** This makes 1,600 reads in an hour, which cost less than $0.001 up to a price of $0.0006 for 1,000. */
const IDLE_BELL_MS = 2_250;
const BUSY_BELL_MS = 250;
const BUSY_FOR_MS = 600 * SECOND_MS;

/** Whoever has looked once will probably look again soon. */
export const bellPauseMs = (sinceRequestMs: number): number =>
  sinceRequestMs < BUSY_FOR_MS ? BUSY_BELL_MS : IDLE_BELL_MS;

export const RENEW_REQUEST_MS = 4 * SECOND_MS;
/** A node begins no request that is older, because its client may have been killed. */
export const MAX_AGE_AT_START_MS = 7 * SECOND_MS;
/** A request that has begun outlasts a short outage of the user's network. */
export const MAX_AGE_MS = 30 * SECOND_MS;
/** A node sends at most this much more than its client has received, because it can be much faster. */
export const WINDOW_BYTES = 64 * MIB;

export const MAX_OUTPUT_BYTES = 16 * MIB;
export const MAX_COMMAND_MS = HOUR_MS;

const QUESTIONS = {
  command: {
    kind: (field) => field.oneOf('command'),
    words: (field) => field.list(1, BOUNDS.arguments).map(argument),
    timeoutMs: (field) => field.integer(1, MAX_COMMAND_MS),
  },
  files: {
    kind: (field) => field.oneOf('files'),
    /** The path is as the user has written it: see paths.ts. */
    path: argument,
    follows: (field) => field.boolean(false),
    /** This is true if the client has stored a list under `copyKey`. */
    hasCopy: (field) => field.boolean(false),
  },
  log: {
    kind: (field) => field.oneOf('log'),
    /** If this is null, the answer starts near the end of the log. */
    from: orNull((field) => field.fields(LOG_PLACE)),
  },
} satisfies Record<string, Readers>;

type Kind = keyof typeof QUESTIONS;
export type Question<K extends Kind = Kind> = { [Name in Kind]: ReadBy<(typeof QUESTIONS)[Name]> }[K];

const REQUEST = {
  task: (field) => field.text(TASK_KEY, 'the key of a task'),
  fencingToken,
  question: (field: Field): Question => field.fields(QUESTIONS[field.at('kind').oneOf('command', 'files', 'log')]),
  /** The size of all parts that the client has read. */
  receivedBytes: bytes,
} satisfies Readers;

export interface Request extends ReadBy<typeof REQUEST> {}

export const writeRequest = (request: Request): string => JSON.stringify({ format: FORMAT.inspection, ...request });

export const parseRequest = (text: string): Result<Request> =>
  readBounded('request', text, MIB / 4, (field) => {
    field.format(FORMAT.inspection);
    return field.fields(REQUEST);
  });
