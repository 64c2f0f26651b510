/**
 * Each test file belongs to exactly one suite, so that CI runs it once. The suites need the machine in different ways,
 * and `.ci/run` lets the one that computes fill the time in which the others wait.
 */
export const SUITES = ['quick', 'computing', 'rehearsals', 'processes', 'nightly'] as const;
export type Suite = (typeof SUITES)[number];

/** These are slow files, each with at least a quarter of a minute of CPU time. Only `.ci/release` runs them. */
export const NIGHTLY: readonly string[] = [
  'agent/test/relay/cuts.long.test.ts',
  'agent/test/tasks/checkpoint/busy-programs.long.test.ts',
  'agent/test/tasks/checkpoint/chunks.long.test.ts',
  'agent/test/tasks/checkpoint/limits.long.test.ts',
  'agent/test/tasks/checkpoint/random-files.long.test.ts',
  'agent/test/tasks/checkpoint/real-programs.long.test.ts',
  'agent/test/tasks/execution/full-disk.long.test.ts',
  'agent/test/tasks/execution/work-folder.long.test.ts',
  'agent/test/tasks/inspection/files.long.test.ts',
  'agent/test/transfer/processes.long.test.ts',
  'agent/test/transfer/unfriendly-s3.long.test.ts',
  'packages/cli/test/verify/verify.long.test.ts',
  'packages/jobs/test/run/uv-settings.long.test.ts',
  'packages/jobs/test/tasks/lookup.long.test.ts',
  'packages/jobs/test/tasks/one-id/races.long.test.ts',
  'packages/jobs/test/tasks/results.long.test.ts',
  'packages/live-page/test/tasks.long.test.ts',
  'test/dst/drain-budget.long.test.ts',
  'test/dst/surge.long.test.ts',
  'test/edit-loop/advice.long.test.ts',
  'test/edit-loop/arrays.long.test.ts',
  'test/edit-loop/last-lines.long.test.ts',
  'test/edit-loop/local-data.long.test.ts',
  'test/edit-loop/newer-work.long.test.ts',
  'test/edit-loop/open-files.long.test.ts',
  'test/edit-loop/projects.long.test.ts',
  'test/edit-loop/redirection.long.test.ts',
  'test/edit-loop/saved-state-writers.long.test.ts',
  'test/edit-loop/sequences.long.test.ts',
  'test/edit-loop/single.long.test.ts',
  'test/edit-loop/team.long.test.ts',
  'test/examples/batch-inference.long.test.ts',
  'test/hostile/hostile.long.test.ts',
  'test/lib/company-apps.long.test.ts',
  'test/lib/doctor-app.long.test.ts',
  'test/lib/monitoring/alarms.long.test.ts',
  'test/lib/up.long.test.ts',
  'test/tasks/suspend/hazards.long.test.ts',
  'test/tasks/suspend/moves.long.test.ts',
  'test/tasks/suspend/results.long.test.ts',
];

/** These simulate or synthesize, and pass however little CPU time they get. */
const COMPUTING = /^core\/|^test\/(bench|dst|formats|lib|released)\//;
/** These lie among them, but start the emulator or other programs, which have real time limits. */
const IN_REAL_TIME = /^test\/lib\/(company-apps|doctor-app|lease|node\/[\w-]+|up|up-advice)\.long/;
/** These start whole clusters with shortened times, and some of their checks fail on an overloaded machine. */
const REHEARSALS = /^packages\/rehearsal\/|^test\/integ\/|^test\/temporary\/local\./;

/** @param path the path of a test file from the root of the project */
export function suiteOf(path: string): Suite {
  if (!path.endsWith('.long.test.ts')) return 'quick';
  if (NIGHTLY.includes(path)) return 'nightly';
  if (REHEARSALS.test(path)) return 'rehearsals';
  return COMPUTING.test(path) && !IN_REAL_TIME.test(path) ? 'computing' : 'processes';
}

/** @throws Error for an unknown name */
export function suiteNamed(name: string): Suite {
  const suite = SUITES.find((one) => one === name);
  if (suite === undefined) throw new Error(`SYNKTI_TEST_SUITE is "${name}". Use one of: ${SUITES.join(', ')}.`);
  return suite;
}
