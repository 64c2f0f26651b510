/**
 * A task's program and its host, in virtual time. The program computes for a given time, keeps a digest, and writes a checkpoint
 * from time to time. The checkpoint folder holds the state in two files, one file that never changes, and one file whose few
 * contents repeat. A restore reports an inconsistent checkpoint if the two files do not match.
 */

import { hash32 } from '@synkti/core/rng';
import { chunksOf, type ManifestFile, writeManifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { manifestKey } from '@synkti/core/tasks/queue/keys';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import { taskKey } from '@synkti/core/tasks/queue/task';
import type { MonoMs } from '@synkti/core/time';
import type { ModelS3 } from '@synkti/testing/model-s3';
import type { Idling } from './activity.ts';
import type { Bookkeeping } from './bookkeeping.ts';
import type { ProgramClock } from './program-clock.ts';

/** The behavior of a program, encoded in its command line. */
export interface Behavior {
  /** Computing time in ms. */
  readonly workMs: number;
  /** Time between two checkpoints; 0: none. */
  readonly markerMs: number;
  /** The number of executions that fail at the start. The program counts its attempts. */
  readonly exit: number;
  /** The task's data fits on no node, so the program never starts. */
  readonly oversized?: boolean;
  /** The program fails a second after an outage of S3 that it has outlasted, as if a connection had timed out. */
  readonly fragile?: boolean;
  /** The program writes files that no output or checkpoint has, such as in its home folder. */
  readonly hasOtherFiles?: boolean;
  /** The program crashes the agent when it starts. */
  readonly deadly: boolean;
  /** If true, the program saves its state and exits with 0 on SIGTERM. Otherwise it is killed. */
  readonly graceful: boolean;
  /** How a real program reacts to a drain. It replaces `graceful`. */
  readonly reaction?: Reaction;
  readonly idling?: Idling;
}

export interface Reaction {
  /** The signal that starts a save. The other one ends the program, unless the program `ignores` it. */
  readonly savesOn: 'notification' | 'termination' | 'nothing';
  readonly ignores: boolean;
  readonly saveMs: number;
  /** `dies`: the program crashes halfway through its save. `fails`: it exits with 1 after its marker. */
  readonly afterwards: 'continues' | 'exits' | 'fails' | 'dies';
}

export interface ProgramRun {
  /** The steps at its latest save, and in which run of its task that was. */
  saved?: { readonly steps: number; readonly run: number };
  readonly nodeId: string;
  readonly fromMs: number;
  toMs: number | null;
}

export interface Program {
  readonly spec: TaskSpec;
  readonly fencingToken: number;
  books: Bookkeeping;
  readonly behavior: Behavior;
  readonly clock: ProgramClock;
  firstStep: number;
  startedMs: number | null;
  markedSteps: number | null;
  endedSteps: number | null;
  stopped: boolean;
  /** The step that a save in progress writes. The program does not compute meanwhile. */
  savingSteps: number | null;
  keepByMs?: MonoMs;
  /** Its entry in the runs of its task, once it has begun. */
  run?: ProgramRun;
  isToldOfLoss?: true;
  /** Saves and prunes run one after another. */
  readonly queue: ((done: () => void) => void)[];
}

/** True for a program without saves and without a signal handler, whatever its task declares. */
export const neverSaves = ({ markerMs, reaction }: Behavior): boolean =>
  markerMs === 0 && reaction?.savesOn === 'nothing' && !reaction.ignores;

export const commandOf = (b: Behavior): readonly string[] => ['model', JSON.stringify(b)];

/** The command of a program that only computes for this time. */
export const computing = (workMs: number): readonly string[] =>
  commandOf({ workMs, markerMs: 0, exit: 0, deadly: false, graceful: true });

export function behaviorOf(spec: TaskSpec): Behavior {
  const { work } = spec;
  return JSON.parse(work.kind === 'process' ? (work.command[1] ?? '{}') : '{}') as Behavior;
}

/** What the program has computed after this number of steps. Each step is 100 ms of work. */
const digestAt = (steps: number): string => hash32(`after ${steps}`).toString(16);
export const STEP_MS = 100;

/** The files of a state. The second one contains the expected content of the first one. */
const filesOf = (steps: number): readonly { readonly path: string; readonly body: string }[] => [
  { path: 'state', body: `${steps}:${digestAt(steps)}` },
  { path: 'check', body: `of ${steps}:${digestAt(steps)}` },
  { path: 'phase', body: phaseOf(steps) },
  { path: 'same', body: 'same' },
];

const phaseOf = (steps: number): string => `phase ${Math.floor(steps / 10) % 2}`;

/** 64 hexadecimal digits that replace SHA-256 here. */
const sha = (body: string): string => {
  const half = (salt: string): string =>
    hash32(salt + body)
      .toString(16)
      .padStart(8, '0');
  return (half('a') + half('b')).repeat(4);
};

export interface Upload {
  readonly files: readonly ManifestFile[];
  /** The objects that are not in the bucket yet. */
  readonly fresh: readonly { readonly key: string; readonly body: string; readonly onUploaded: () => void }[];
  readonly manifest: string;
  readonly ref: CheckpointRef;
}

/** The objects of save `seq`: the contents, then the manifest. */
export function uploadOf(spec: TaskSpec, books: Bookkeeping, seq: number, steps: number, workMs: number): Upload {
  const { fencingToken } = books;
  const planned = filesOf(steps).map(({ path, body }) => ({
    body,
    ...books.plan(seq, { path, bytes: body.length, sha256: sha(body) }),
  }));
  const files = planned.map(({ entry }) => entry);
  return {
    files,
    fresh: planned.flatMap(({ entry, body, onUploaded }) =>
      onUploaded === null ? [] : chunksOf(entry).map(({ pack }) => ({ key: pack.key, body, onUploaded })),
    ),
    manifest: writeManifest({
      format: 2,
      task: taskKey(spec),
      fencingToken,
      seq,
      files,
      emptyFolders: [],
      links: [],
      isConfirmed: false,
    }),
    ref: {
      fencingToken,
      seq,
      manifest: manifestKey(spec, fencingToken, seq),
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      progress: Math.min(1, (steps * STEP_MS) / workMs),
      doneMs: 0,
    },
  };
}

/** Returns the number of steps in a checkpoint, or a text with the problem. */
export function restoredSteps(s3: ModelS3, ref: CheckpointRef): number | string {
  const object = s3.objects.get(ref.manifest);
  if (object === undefined) return `its manifest ${ref.manifest} is missing`;
  const manifest = parseManifest(object.body);
  if (!manifest.ok) return manifest.error;
  const bodies = new Map<string, string>();
  for (const file of manifest.value.files) {
    for (const { pack, offset, bytes, sha256 } of chunksOf(file)) {
      const content = s3.objects.get(pack.key)?.body.slice(offset, offset + bytes);
      if (content === undefined) return `its content ${pack.key} is missing`;
      if (sha(content) !== sha256) return `its content ${pack.key} has another digest`;
      bodies.set(file.path, (bodies.get(file.path) ?? '') + content);
    }
  }
  const state = bodies.get('state') ?? '';
  if (bodies.get('check') !== `of ${state}`) return 'its files are of two states';
  const [steps = '', digest] = state.split(':');
  if (bodies.get('phase') !== phaseOf(Number(steps))) return 'its phase is of another state';
  return digestAt(Number(steps)) === digest ? Number(steps) : 'its digest is wrong';
}
