/**
 * Readers ignore fields that they do not know, so an older node would run a task without a new option. A task therefore
 * names the features that it uses in `requires`, and has format 2. A node leaves the task in the queue if it does not know
 * a name, so each name stays known for as long as a stored task can have it. All other tasks have format 1.
 */
import { type Field, Problem } from '../../../spec/field.ts';

/** The features of this release, each with the first release that has it. scripts/task-options.ts adds those of new options. */
export const FEATURES = {
  cpus: '0.4.0',
  timeLimitFor: '0.4.0',
  after: '0.4.0',
  throttle: '0.4.0',
  suspend: '0.4.0',
  checkpointPause: '0.5.0',
  each: '0.5.0',
  wholeWorkdir: '0.5.0',
  chunks: '0.6.0',
  continue: '0.6.0',
  localData: '0.6.0',
  clusterSecrets: '0.6.0',
  gpuModels: '0.6.0',
  disk: '0.6.0',
  writableData: '0.8.0',
  resultsFrom: '0.8.0',
  git: '0.8.0',
  containerStart: '0.8.0',
  links: '0.9.0',
  versions: '0.9.0',
  onDemand: '0.9.0',
  exactSaves: '0.11.0',
} as const;
export type Feature = keyof typeof FEATURES;

const MAX_FEATURES = 32;

export const featureNames = (field: Field): readonly string[] =>
  field.list(1, MAX_FEATURES).map((name) => name.text(/^[a-z][a-zA-Z0-9-]{0,39}$/, 'the name of a feature'));

/** @param subject starts the message */
export function rejectUnknownFeatures(subject: string, requires: readonly string[] = []): void {
  const unknown = requires.find((name) => !Object.hasOwn(FEATURES, name));
  if (unknown === undefined) return;
  throw new Problem(`${subject} requires the feature "${unknown}", which only a newer release of Synkti has.`);
}
