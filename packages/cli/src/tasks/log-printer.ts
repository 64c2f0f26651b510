/** Prints the log of one execution as it grows. It prints no byte twice, and reports each gap beside the log. */
import { pause } from '@synkti/aws/pause';
import { etagOf, type QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { readChunk, taskLog } from '@synkti/client/change';
import { liveLogKey, logKey, setupLogKey, streamsKey } from '@synkti/core/tasks/queue/keys';
import { isFullTail } from '@synkti/core/tasks/queue/leases';
import { type LogPlace, TRUNCATION_MARKER } from '@synkti/core/tasks/queue/reports/live-log';
import { type LogPiece, StreamSplitter, withoutMarks } from '@synkti/core/tasks/queue/reports/streams';
import type { Attempt, TaskWork } from '@synkti/core/tasks/queue/task';
import { MIB } from '@synkti/core/units';
import {
  bytesAfter,
  type LiveCopy,
  readableChunks,
  readCopy,
  readLiveLog,
  readLogBytes,
  readMarkedLog,
  splitNodeLines,
} from '@synkti/jobs/reports';
import type { CommandSession } from '../session.ts';

export interface PrinterOptions {
  readonly session: CommandSession;
  readonly store: QueueStore;
  readonly signal: AbortSignal;
  /** False or absent: the log of the current execution starts near its end. */
  readonly fromStart?: boolean;
  /** If this is true, the node's own lines go to `say`, and so does the output of a setup that has failed. */
  readonly isRun?: boolean;
  /** True for a terminal: control characters are replaced with `?`. Anything else gets the bytes as they are. */
  readonly terminal: boolean;
  readonly write: (chunk: string | Uint8Array) => Promise<void>;
  /** Prints the program's stderr, as far as the log tells it from stdout. Without this, `write` gets both. */
  readonly errors?: Pick<PrinterOptions, 'terminal' | 'write'>;
  /** True if the log has the marks of core/tasks/queue/reports/streams.ts. */
  readonly hasMarks?: boolean;
  /** True if stdout is delivered in another way, so that this is only a view of it, which may leave out parts. */
  readonly isView?: boolean;
  /** True if stdout is a pipe of its own, which must not get again what a restarted program repeats. */
  readonly dropsRepeats?: boolean;
  /** Is called if the printed stdout differs from that of a plain run. */
  readonly onFlaw?: (flaw: 'gap' | 'restart' | 'merged') => void;
  /** Prints messages to the user, separate from the log. */
  readonly say: (text: string) => void;
  /** Shows the last line of a setup until the next output. */
  readonly showStatus?: (line: string) => void;
}

/** Number of bytes that identify the end of the printed output in the complete log. */
const SEEN = 400;
const START: LogPlace = { part: 0, endByte: 0 };
/** Nodes of all releases keep a log of this size whole, so in a shorter one the marker is the program's own line. */
const MIN_CUT_BYTES = 8 * MIB;
/** A node adds such a line while the program runs, for example about a missed checkpoint. */
const NODE_LINE = /^synkti: .*\n/gm;
/** A view shows only this much of the end of a burst. */
const MAX_VIEW_BYTES = 16_384;
/** These lines of a setup matter even if it succeeds. */
const SETUP_NOTE = /^Note: .*/gm;
/** packages/node-scripts/run/install.py starts its last lines with this. */
const INSTALLATION_FAILED = 'The installation failed. ';
const MAX_INSTALLER_LINES = 12;
/** A node uploads a log only after it has recorded the end of the execution. These are the pauses between the looks. */
const UPLOAD_WAITS_MS = [100, 200, 400, 800, 1_500, 3_000, 6_000];

export class LogPrinter {
  readonly fencingToken: number;
  readonly #options: PrinterOptions;
  readonly #task: TaskView;
  /** The key of the log that the node stores at its end. */
  readonly #key: string;
  readonly #writeOutput: (bytes: Buffer) => Promise<void>;
  readonly #writeErrors: (bytes: Buffer) => Promise<void>;
  #splitter = new StreamSplitter();
  hasPrintedOutput = false;
  /** Identifies the last copy that was read under each key. */
  readonly #etags = new Map<string, string>();
  /** These are null before the first read. */
  #place: LogPlace | null = null;
  #setupPlace: LogPlace | null = null;
  #seen: Buffer = Buffer.alloc(0);
  #hasGap = false;
  #isPlaceOfNode = false;
  #mayRunSetup: boolean;

  constructor(task: TaskView, fencingToken: number, hasSetup: boolean, options: PrinterOptions) {
    this.fencingToken = fencingToken;
    this.#options = options;
    this.#task = task;
    this.#key = (options.hasMarks === true ? streamsKey : logKey)(task, fencingToken);
    this.#writeOutput = writerOf(options);
    this.#writeErrors = options.errors === undefined ? this.#writeOutput : writerOf(options.errors);
    this.#mayRunSetup = hasSetup && options.fromStart === true;
  }

  get isLineOpen(): boolean {
    return /[^\n]$/.test(withoutMarks(this.#seen.toString('latin1')));
  }

  /** Where the output goes on, or null if it starts near the end of the log. */
  get place(): LogPlace | null {
    const place = this.#place ?? (this.#options.fromStart === true ? START : null);
    return place && { part: place.part, endByte: place.endByte };
  }

  /** Prints the next bytes of log-stream.ts. */
  async printStreamed({ bytes, part, endByte }: LiveCopy): Promise<void> {
    const { place } = this;
    if (place !== null && (part !== place.part || endByte - bytes.length !== place.endByte)) this.#sayGap();
    this.#place = { part, endByte };
    await this.#print(bytes);
  }

  async pollSetup(): Promise<void> {
    const { isRun, say, session, showStatus } = this.#options;
    const { id } = this.#task;
    const copy = this.#mayRunSetup ? await this.#readChanged(setupLogKey(this.#task, this.fencingToken)) : null;
    if (copy === null) return;
    if (isRun !== true) {
      this.#mayRunSetup = false;
      return say(session.suggest(`${id} runs its setup. To see the output:\n  synkti tasks logs ${id} --setup\n`));
    }
    if (this.#setupPlace === null) say(`${id} runs its setup ("tasks logs --setup" has the output)\n`);
    const text = readableChunks()(bytesAfter(copy, this.#setupPlace ?? START).bytes.toString());
    this.#setupPlace = copy;
    for (const line of text.match(SETUP_NOTE) ?? []) say(`${line}\n`);
    showStatus?.(
      text
        .trimEnd()
        .split(/[\r\n]/)
        .at(-1) ?? '',
    );
  }

  /** Prints new output from the copy that the node keeps in the bucket. */
  async pollBucket(): Promise<void> {
    await this.#printCopy(await this.#readChanged(liveLogKey(this.#task, this.fencingToken)));
  }

  async #printCopy(copy: LiveCopy | null): Promise<void> {
    if (copy === null || (copy.part === this.#place?.part && copy.endByte <= this.#place.endByte)) return;
    const start = { bytes: copy.bytes, hasGap: copy.part > 0 || copy.endByte > copy.bytes.length };
    const { bytes, hasGap } = this.#place === null ? start : bytesAfter(copy, this.#place);
    if (hasGap) this.#sayGap();
    this.#place = copy;
    this.#isPlaceOfNode = false;
    await this.#print(bytes);
  }

  /** Prints new output from the node. Returns the reason for a failure, or an empty text. */
  async pollNode(instanceId: string, kind: TaskWork['kind']): Promise<string> {
    const { session, signal, fromStart } = this.#options;
    // Docker's log has no marks.
    const source = taskLog(this.#task.key, this.fencingToken, this.#options.hasMarks === true ? 'process' : kind);
    for (let more = true; more && !signal.aborted;) {
      const from = this.#place?.endByte ?? (fromStart === true ? 0 : null);
      const read = await readChunk(session, instanceId, source, from, signal);
      if (read.type !== 'read') return read.type === 'failed' ? read.why : '';
      const { bytes, nextByte } = read.chunk;
      more = read.chunk.more;
      if (from !== null && nextByte - bytes.length !== from) this.#sayGap();
      this.#place = { part: 0, endByte: nextByte };
      this.#isPlaceOfNode = true;
      await this.#print(bytes);
    }
    return '';
  }

  /** Prints the rest of an execution that another one follows. A lost node has sent only its last copy. */
  async finishEarlier(task: TaskView, { end }: Attempt): Promise<void> {
    await this.pollSetup();
    if (await this.#awaitLog(end === 'lost' ? 0 : 3)) {
      const { store, hasMarks } = this.#options;
      const marked = hasMarks ? await readMarkedLog(store, task, this.fencingToken) : null;
      await this.#printRest(marked?.bytes ?? (await readLogBytes(store, task, this.fencingToken)));
    } else await this.#finishFromCopy();
  }

  /** The last copy can be older than what the node has sent directly, so only its position tells what is new. */
  async #finishFromCopy(): Promise<void> {
    const { isRun, say } = this.#options;
    const copy = await this.#readChanged(liveLogKey(this.#task, this.fencingToken));
    // A position from the node does not say to which part of a long log it belongs.
    if (copy?.part === 0 || !this.#isPlaceOfNode) await this.#printCopy(copy);
    if (isRun === true) say('The last lines of this execution may be missing.\n');
  }

  /** Prints the rest of the last execution, and repeats at the end that the output has a gap. */
  async finish(task: TaskView): Promise<void> {
    const { say, session } = this.#options;
    await this.pollSetup();
    const end = task.lease?.attempts.at(-1)?.end;
    const isBrokenOff = end === 'lost' || (task.state === 'canceled' && end !== 'done' && end !== 'failed');
    if (isBrokenOff && this.#seen.length > 0 && !(await this.#awaitLog(0))) await this.#finishFromCopy();
    else await this.#finishFromLog(task);
    await this.#printPieces(this.#splitter.feed('', true));
    if (!this.#hasGap || this.#options.isView === true) return;
    say(session.suggest(`The printed output is incomplete. To read the stored log:\n  synkti tasks logs ${task.id}\n`));
  }

  async #finishFromLog(task: TaskView): Promise<void> {
    const { store, isRun, say, hasMarks } = this.#options;
    const tail = task.lease?.tail ?? '';
    const isNew = this.#options.fromStart === true || this.#place !== null;
    const hasRun = ['done', 'failed'].includes(task.lease?.attempts.at(-1)?.end ?? '');
    const isDue = (hasMarks ? hasRun : isFullTail(tail)) && isNew && task.state !== 'canceled';
    if (isDue && !(await this.#awaitLog(UPLOAD_WAITS_MS.length))) this.#sayGap();
    const marked = hasMarks ? await readMarkedLog(store, task, this.fencingToken) : null;
    const log = marked?.bytes ?? (await readLogBytes(store, task, null));
    const { isOfSetup, ...known } = splitNodeLines(task.lease);
    const ofNode = marked?.isCopy === false ? linesAfter(log, tail) : known.ofNode;
    if (isRun !== true) return this.#printRest(marked === null ? log : Buffer.concat([log, Buffer.from(ofNode)]));
    const own = endsWith(log, Buffer.from(ofNode)) ? log.subarray(0, log.length - Buffer.byteLength(ofNode)) : log;
    if (!isOfSetup) await this.#printRest(own);
    // The node's last line says that an output is empty. The user of `synkti run` knows of no output folder.
    const shown = task.lease?.output?.files === 0 ? ofNode.replace(/.*\n$/, '') : ofNode;
    say(`${isOfSetup ? this.#setupFailure(own.toString()) : ''}${shown}`);
  }

  /** Our installer ends with the cause. The output before that is mostly a traceback of some package's build. */
  #setupFailure(output: string): string {
    const at = output.lastIndexOf(INSTALLATION_FAILED);
    if (at < 0 || output.slice(0, at).split('\n').length <= MAX_INSTALLER_LINES) return output;
    const command = `  synkti tasks logs ${this.#task.id}\n`;
    return `${output.slice(at)}${this.#options.session.suggest(`To see the installer's output:\n${command}`)}`;
  }

  /** Returns true if the bucket has the whole log. */
  async #awaitLog(pauses: number): Promise<boolean> {
    const { store, signal } = this.#options;
    for (const waitMs of [0, ...UPLOAD_WAITS_MS.slice(0, pauses)]) {
      if (waitMs > 0) await pause(waitMs, signal);
      if ((await etagOf(store, this.#key)) !== null) return true;
    }
    return false;
  }

  /** Prints what a stored log has after the printed output. */
  async #printRest(log: Buffer): Promise<void> {
    const isCut =
      log.length > MIN_CUT_BYTES && log.toString('latin1', 0, TRUNCATION_MARKER.length) === TRUNCATION_MARKER;
    const kept = isCut ? log.subarray(TRUNCATION_MARKER.length) : log;
    const startByte = isCut ? await this.#findStart(kept) : 0;
    // The position comes first: if the printed text repeats later, a search would skip all lines up to its last match.
    const printedBytes = (this.#place?.endByte ?? 0) - (startByte ?? Number.POSITIVE_INFINITY);
    if (printedBytes >= 0 && endsWith(kept.subarray(0, printedBytes), this.#seen)) {
      return this.#print(kept.subarray(printedBytes));
    }
    this.#sayGap();
    const isBehind = startByte !== null && printedBytes < 0;
    const at = this.#seen.length === 0 || isBehind ? -1 : kept.lastIndexOf(this.#seen);
    await this.#print(at >= 0 ? kept.subarray(at + this.#seen.length) : this.#options.isRun === true ? kept : log);
  }

  /** Returns the position at which the stored part of a cut log starts, or null if the node has not told it. */
  async #findStart(kept: Buffer): Promise<number | null> {
    const last = await readLiveLog(this.#options.store, this.#task, this.fencingToken);
    const isLast = last?.part === 0 && last.endByte > kept.length && endsWith(kept, last.bytes);
    return isLast ? last.endByte - kept.length : null;
  }

  async #print(bytes: Buffer): Promise<void> {
    if (bytes.length === 0) return;
    // The node has stored all output of the setup before it started the program.
    await this.pollSetup().catch(() => {});
    this.#mayRunSetup = false;
    this.#seen = Buffer.concat([this.#seen, bytes.subarray(-SEEN)]).subarray(-SEEN);
    // Latin-1 has one character for each byte.
    const text = bytes.toString('latin1');
    await this.#printPieces(this.#options.hasMarks === true ? this.#splitter.feed(text) : [{ isError: false, text }]);
  }

  async #printPieces(pieces: readonly LogPiece[]): Promise<void> {
    const { isRun, isView, hasMarks, say } = this.#options;
    for (const { isError, text } of pieces) {
      const ofNode = isRun === true && (isError || hasMarks !== true) ? text.match(NODE_LINE) : null;
      let own = ofNode === null ? text : text.replace(NODE_LINE, '');
      if (isView === true && !isError && own.length > MAX_VIEW_BYTES) {
        say('Some output is left out here.\n');
        own = own.slice(-MAX_VIEW_BYTES).replace(/^.*\n/, '');
      }
      this.hasPrintedOutput ||= !isError && own !== '';
      await (isError ? this.#writeErrors : this.#writeOutput)(Buffer.from(own, 'latin1'));
      if (ofNode !== null) say(Buffer.from(ofNode.join(''), 'latin1').toString());
    }
  }

  async #readChanged(key: string): Promise<LiveCopy | null> {
    const etag = await etagOf(this.#options.store, key);
    if (etag === null || etag === this.#etags.get(key)) return null;
    const copy = await readCopy(this.#options.store, key);
    this.#etags.set(key, etag);
    return copy;
  }

  #sayGap(): void {
    this.#hasGap = true;
    this.#splitter = new StreamSplitter();
    this.#options.onFlaw?.('gap');
    this.#options.say('Some output is left out here.\n');
  }
}

/** One decoder reads all chunks of a stream, because the bytes of a character can span two of them. */
function writerOf({ terminal, write }: Pick<PrinterOptions, 'terminal' | 'write'>): (bytes: Buffer) => Promise<void> {
  const [decoder, readable] = [new TextDecoder(), readableChunks()];
  return (bytes) => write(terminal ? readable(decoder.decode(bytes, { stream: true })) : bytes);
}

/** Returns the lines that a node has added to the tail, which a log with marks lacks. */
function linesAfter(log: Buffer, tail: string): string {
  const end = Buffer.from(withoutMarks(log.subarray(-MIB).toString('latin1')), 'latin1').toString();
  let shared = tail.length;
  while (!end.endsWith(tail.slice(0, shared))) shared--;
  return tail.slice(shared);
}

const endsWith = (bytes: Buffer, end: Buffer): boolean => bytes.subarray(bytes.length - end.length).equals(end);
