/**
 * The example task of a rehearsal. It runs as slowly as a real task, uses little CPU, and has a verifiable result.
 *
 *     node chain.mjs <seed> <steps> <ms per step> <KiB of state> <ms between saves>
 *
 * Its state consists of two files in SYNKTI_CHECKPOINT_DIR, `step` and `state`. It replaces them one after the other, so the
 * folder is inconsistent between the two writes, on purpose. Then it replaces the marker (SYNKTI_CHECKPOINT_MARKER).
 * At the start, it checks that both files match and continues from there. It saves regularly and at SIGUSR1. At SIGTERM, it
 * saves and exits. Its last line is the result.
 *
 * Each execution also writes its progress to the folder REHEARSAL_EXECUTION_LOG, which Synkti cannot change. The checks use these
 * files, and not Synkti's own records.
 */
import { openSync, readFileSync, renameSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { executionText } from '../tasks/execution-log.ts';
import type { Execution } from '../tasks/facts.ts';
import { chainDigest, chainStart, chainState, chainStep, resultLine } from './chain-rule.ts';

/** Time between the two writes. It is long enough that a copy made in between is inconsistent. */
const TORN_MS = 3;
const TORN_EXIT_CODE = 3;
/** Exit code of a shell after SIGTERM. */
const TERMINATED_EXIT_CODE = 143;

const startedMs = Date.now();
const task = process.env.SYNKTI_TASK_ID ?? 'task';

const [seed = '', stepsText = '', stepMsText = '', kibText = '', saveText = ''] = process.argv.slice(2);
const steps = whole(stepsText, 'steps');
const stepMs = whole(stepMsText, 'ms per step');
const kib = whole(kibText, 'KiB of state');
const saveEveryMs = whole(saveText, 'ms between saves');
const folder = process.env.SYNKTI_CHECKPOINT_DIR ?? null;
const mark = process.env.SYNKTI_CHECKPOINT_MARKER ?? null;
const executionLog = openLog(process.env.REHEARSAL_EXECUTION_LOG);

let { step, digest } = restore();
const from = step;
let savedStep = step;
let saving = false;
let ending = false;
log('running', from, step);

function whole(text: string, what: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  process.stderr.write(
    `usage: chain.mjs <seed> <steps> <ms per step> <KiB of state> <ms between saves>: ${what} must be a whole number, not "${text}"\n`,
  );
  process.exit(2);
}

/** Reads the saved state, or starts from the beginning. The task fails if the two files do not match. */
function restore(): { step: number; digest: string } {
  const stepText = read('step');
  const state = read('state');
  if (stepText === null && state === null) return { step: 0, digest: chainStart(seed) };
  const at = /^\d{1,9}$/.test(stepText ?? '') ? Number(stepText) : Number.NaN;
  const digest = at <= steps ? chainDigest(seed, at) : null;
  if (digest === null || state !== chainState(digest, kib)) {
    log('torn', 0, 0);
    process.stderr.write(
      `inconsistent checkpoint: step ${stepText} and a state of ${state?.length} bytes that begins with ${state?.slice(0, 64)}\n`,
    );
    process.exit(TORN_EXIT_CODE);
  }
  process.stdout.write(`continues from step ${at} of ${steps}\n`);
  return { step: at, digest };
}

function read(name: string): string | null {
  if (folder === null) return null;
  try {
    return readFileSync(join(folder, name), 'utf8');
  } catch {
    return null;
  }
}

function replace(path: string, text: string): void {
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}

async function save(): Promise<void> {
  if (folder === null || saving || savedStep === step) return;
  saving = true;
  const now = { step, digest };
  replace(join(folder, 'step'), String(now.step));
  await sleep(TORN_MS);
  replace(join(folder, 'state'), chainState(now.digest, kib));
  if (mark !== null) replace(mark, String(now.step / steps));
  savedStep = now.step;
  saving = false;
}

function openLog(path: string | undefined): number | null {
  if (path === undefined || path === '') return null;
  return openSync(join(path, `${task}.${startedMs}.${process.pid}`), 'w');
}

/** Replaces the line of this execution. */
function log(state: Execution['state'], from: number, to: number): void {
  if (executionLog === null) return;
  writeSync(executionLog, executionText({ task, startedMs, endedMs: Date.now(), from, to, state }), 0);
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

process.on('SIGUSR1', () => void save());
process.on('SIGTERM', () => {
  ending = true;
});

let savedMs = performance.now();
while (step < steps && !ending) {
  await sleep(stepMs);
  step++;
  digest = chainStep(digest, step);
  log('running', from, step);
  if (performance.now() - savedMs < saveEveryMs) continue;
  savedMs = performance.now();
  await save();
}
while (saving) await sleep(1);
await save();
if (step < steps) process.exitCode = TERMINATED_EXIT_CODE;
else {
  log('done', from, step);
  process.stdout.write(`${resultLine(digest)}\n`);
}
