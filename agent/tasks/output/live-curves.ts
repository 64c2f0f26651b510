/** Keeps the history of a running program's reports in the bucket: see core/tasks/queue/reports/curves.ts. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Transfer } from '@synkti/aws/transfer';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { CHECKPOINTS, curvesKey, LOGS } from '@synkti/core/tasks/queue/keys';
import {
  type Curves,
  History,
  MAX_CURVES_BYTES,
  newestCurves,
  parseCurves,
  writeCurves,
} from '@synkti/core/tasks/queue/reports/curves';
import { type CheckpointRef, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import type { Downloader } from '../bucket/download.ts';
import { withDeadline } from '../bucket/requests.ts';
import { LiveLog, type LiveLogOptions } from './live-log.ts';
import { ReportReader } from './report-reader.ts';

interface LiveCurvesOptions extends LiveLogOptions {
  readonly spec: TaskSpec;
  readonly restore: CheckpointRef | null;
  readonly bucket?: string;
  readonly transfer: Transfer;
  readonly downloader: Downloader;
  readonly note: (text: string) => void;
  readonly resultPath: string;
  /** When the execution began. An older report has come with its checkpoint or its image. */
  readonly createdMs: number;
  readonly isRestored: boolean;
  /** The time up to which the restored checkpoint has the reported work. An image has the old reports instead. */
  readonly savedMs: number | undefined;
}

/** No result depends on the curves, so neither a checkpoint nor the end of a task waits longer for them. */
const PATIENCE_MS = 2 * SECOND_MS;
const INHERIT_TIMEOUT_MS = 20 * SECOND_MS;

export class LiveCurves {
  readonly #started: Promise<{ readonly reader: ReportReader; readonly copy: LiveLog }>;
  #closed: Promise<void> | undefined;

  constructor(options: LiveCurvesOptions) {
    const { spec, fencingToken, resultPath, createdMs, isRestored } = options;
    this.#started = inherit(options).then((inherited) => {
      const history = new History(inherited);
      let savedMs = isRestored ? options.savedMs : 0;
      if (savedMs !== undefined) history.resumeAt(savedMs);
      let version = inherited === undefined ? 0 : 1;
      const reader = new ReportReader(resultPath, (timeMs, numbers, rank) => {
        if (isRestored && timeMs < createdMs) savedMs = options.savedMs ?? timeMs;
        else {
          if (savedMs !== undefined) history.resumeAt(savedMs);
          history.add(timeMs, numbers, rank);
          version++;
        }
      });
      const read = (stored: string) => {
        reader.look();
        const header = String(version);
        return version === 0 || header === stored ? null : { header, body: Buffer.from(writeCurves(history.curves)) };
      };
      return { reader, copy: new LiveLog(options, { key: curvesKey(spec, fencingToken), read }) };
    });
  }

  /** Stores the points so far, so that the bucket has those of all saved work if the node fails. */
  flush(): Promise<void> {
    return patiently(this.#closed ?? this.#started.then(({ copy }) => copy.upload()));
  }

  /** Stores the last reports of a program that has ended. Repeated calls only wait for that. */
  close(): Promise<void> {
    this.#closed ??= this.#started.then(({ reader, copy }) => {
      reader.close();
      return copy.finish();
    });
    return patiently(this.#closed);
  }
}

const patiently = (work: Promise<void>): Promise<void> =>
  Promise.race([work, sleep(PATIENCE_MS, undefined, { ref: false })]);

/** Reads the newest curves of this run, or else of the run whose checkpoint it has got. It never rejects. */
async function inherit(options: LiveCurvesOptions): Promise<Curves | undefined> {
  const { spec, fencingToken, restore, isRestored, transfer, downloader, bucket = '', note } = options;
  const source = isRestored ? sourceOf(spec) : null;
  const runs = [
    fencingToken > 1 ? taskKey(spec) : [],
    restore?.manifest.slice(CHECKPOINTS.length).split('/', 1) ?? [],
    source === null ? [] : taskKey(source),
  ];
  return withDeadline(INHERIT_TIMEOUT_MS, null, async (signal) => {
    for (const run of new Set(runs.flat())) {
      const { objects } = await transfer.list(bucket, `${LOGS}${run}/`, null, signal);
      const key = newestCurves(objects.map((one) => one.key));
      if (key === undefined) continue;
      const curves = parseCurves(await downloader.readText(key, MAX_CURVES_BYTES, signal));
      if (!curves.ok) throw new Error(curves.error);
      return curves.value;
    }
    return undefined;
  }).catch((error) => void note(`The curves lack the values of earlier executions: ${messageOf(error)}`));
}
