/** Finds the pairs of features, and of a feature and a fault, that no story of some seeds has together. */
import { storiesOf } from './pairs.ts';

const FEATURES = {
  'a service': /^(?![\s\S]*\b(tasks=\d|scale=tasks))|cluster.* web\b/,
  'a fixed size': /^(?![\s\S]*\bscale=)/,
  'scaling with tasks': /scale=tasks/,
  'scaling with the load': /scale=load/,
  'several sizes': /types=(mixed|both)/,
  'no fallback to On-Demand': /spot-only/,
  'an On-Demand base': / base=[1-9]/,
  'zone shares': / zone-share=/,
  'a surge': / surge=/,
  'a bake time or alarms': / (bake|alarms)=/,
  'a trial time': / trial=/,
  'a maximum age': / age=/,
  'a singleton': / singleton=/,
  replicas: / replicas=/,
  'an update': / deploy .*=good/,
  'a bad release': / deploy .*=(exits|stalls|pages|boot|errors|dies|crashes)/,
  'a change of the size': / scale (nodes|max|min)=/,
  'a pause': /\ds? pause|m pause/,
  'a backlog': / submit .*count=([4-9]|\d\d)/,
  checkpoints: / submit .*checkpoint=/,
  'a task that cannot move': / submit .* abrupt/,
  'a deadline': / submit .*deadline=/,
  'a flag for On-Demand': / submit .* on-demand/,
  'a time limit': / submit .*time-limit=/,
  preparations: /^(?![\s\S]* prepare=0s)[\s\S]* prepare=/,
} as const;

const FAULTS = {
  'an interruption': / interrupt\b/,
  'a crash': / crash( |$)/m,
  'a drain': / drain\b/,
  'a shortage': / shortage\b/,
  'a quota': / quota /,
  'an outage of S3': / outage of=s3/,
  'new nodes that fail': / break /,
  'a sick service': / (sicken|database-down)\b/,
  'a partition': / partition\b/,
} as const;

type Name = keyof typeof FEATURES | keyof typeof FAULTS;

/** A cluster has one way to get its size, and only one that scales with its tasks chooses the sizes of its nodes. */
const EXCLUSIVE: readonly (readonly Name[])[] = [
  ['a fixed size', 'scaling with tasks', 'scaling with the load'],
  ['zone shares', 'no fallback to On-Demand'],
  ['several sizes', 'a fixed size'],
  ['several sizes', 'scaling with the load'],
];

/** Returns the missing pairs among the seeds from `from` to `to`, each as `a feature + another`. */
export function missingCombinations(from: number, to: number): string[] {
  const patterns: Readonly<Record<Name, RegExp>> = { ...FEATURES, ...FAULTS };
  const names = Object.keys(patterns) as Name[];
  const stories = Array.from({ length: to - from + 1 }, (_, index) => storiesOf(from + index)).flat();
  const found = stories.map(({ lines }) => new Set(names.filter((name) => patterns[name].test(lines.join('\n')))));
  return names.flatMap((one, index) =>
    names
      .slice(index + 1)
      .filter((other) => one in FEATURES && !EXCLUSIVE.some((group) => group.includes(one) && group.includes(other)))
      .filter((other) => !found.some((set) => set.has(one) && set.has(other)))
      .map((other) => `${one} + ${other}`),
  );
}
