import { accessSync, appendFileSync, closeSync, constants, existsSync, mkdirSync, openSync, readSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { MIB } from '@synkti/core/units';
import { type ScenarioResult, SimInputError, type SweepStore } from '@synkti/simulator';
import { firstLine } from '@synkti/simulator/report';

/**
 * Stores finished scenarios of a parameter sweep, one per line, in an append-only file that survives a crash.
 * @param ids the IDs that an existing file can have. A new file gets the first one.
 */
export function openSweep(folder: string, ids: readonly string[]): SweepStore {
  try {
    makeFolders(folder);
    accessSync(folder, constants.W_OK);
  } catch (error) {
    throw new SimInputError(`--output ${folder} is not writable: ${firstLine(error)}`);
  }
  const file = join(folder, 'progress.jsonl');
  const done = existsSync(file) ? readProgress(file, ids) : new Map<number, ScenarioResult>();
  if (!existsSync(file)) appendFileSync(file, `${JSON.stringify({ sweep: ids[0] })}\n`);
  return {
    done,
    add: (result) => {
      appendFileSync(file, `${JSON.stringify(result)}\n`);
    },
  };
}

/** Creates folders one at a time, because recursive mkdir of Node 20 can hang in protected system folders. */
function makeFolders(folder: string): void {
  const missing: string[] = [];
  for (let path = resolve(folder); !existsSync(path); path = dirname(path)) missing.push(path);
  for (const path of missing.reverse()) mkdirSync(path);
}

function readProgress(file: string, ids: readonly string[]): Map<number, ScenarioResult> {
  const done = new Map<number, ScenarioResult>();
  let isFirst = true;
  for (const line of linesOf(file)) {
    const result = parsed(line);
    if (isFirst && !ids.includes(String(result?.sweep))) {
      throw new SimInputError(
        `${file} belongs to another grid, or to a later version of Synkti. Use another --output, or delete the file.`,
      );
    }
    isFirst = false;
    if (typeof result?.index !== 'number' || !Array.isArray(result.policies)) continue;
    done.set(result.index, result as unknown as ScenarioResult);
  }
  return done;
}

/** The file of a large sweep is longer than a string can be. */
function* linesOf(file: string): Generator<string> {
  const fd = openSync(file, 'r');
  try {
    const piece = Buffer.alloc(MIB);
    const decoder = new TextDecoder();
    let rest = '';
    for (let length = readSync(fd, piece); length > 0; length = readSync(fd, piece)) {
      const lines = (rest + decoder.decode(piece.subarray(0, length), { stream: true })).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
    yield rest;
    // A killed run may have left an incomplete line. End it, so that the next result starts on a new line.
    if (rest !== '') appendFileSync(file, '\n');
  } finally {
    closeSync(fd);
  }
}

function parsed(line: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}
