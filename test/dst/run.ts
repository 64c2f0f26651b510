/**
 * Runs campaigns of seeded fault schedules, for example `npm run dst -- --seeds 1000 --from 1`. To debug one seed, add
 * `--from 7 --seeds 1 --trace`.
 */
import { parseArgs } from 'node:util';
import '../strict.js';

const USAGE = `Usage: npm run dst -- [options]

  --seeds <number>  number of schedules (default: 200)
  --from <number>   first seed (default: 1)
  --tasks           test tasks, their leases, and their checkpoints
  --graphs          test tasks that wait for each other, and throttled arrays
  --sizes           size the nodes for tasks of mixed sizes, within limits
  --scaling         scale the cluster with a changing load
  --replicas        use workloads with a number of replicas
  --stops           stop agents in every phase
  --health          deploy bad releases, hang workloads, and delete records
  --workers         use a singleton, and a worker that waits for its replacement
  --zones           empty, break, and avoid a zone, and check the balance at the end
  --combined        let deployments, rollbacks, repairs, losses, and singletons meet
  --drift           change instance types, subnets, and machine images, and let nodes age
  --unshared        scope the client tokens of EC2 to the caller
  --gossip <preset> lan or local (default: chosen by the seed)
  --unclaimed       launch without claims, for comparison
  --trace           print the events of each schedule
  --help            show this text
`;

function parseFlags(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        seeds: { type: 'string', default: '200' },
        from: { type: 'string', default: '1' },
        trace: { type: 'boolean', default: false },
        tasks: { type: 'boolean', default: false },
        graphs: { type: 'boolean', default: false },
        sizes: { type: 'boolean', default: false },
        scaling: { type: 'boolean', default: false },
        replicas: { type: 'boolean', default: false },
        stops: { type: 'boolean', default: false },
        health: { type: 'boolean', default: false },
        workers: { type: 'boolean', default: false },
        zones: { type: 'boolean', default: false },
        combined: { type: 'boolean', default: false },
        drift: { type: 'boolean', default: false },
        unshared: { type: 'boolean', default: false },
        gossip: { type: 'string' },
        unclaimed: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    return refuse(error instanceof Error ? (error.message.split('. ')[0] ?? '').replace(/\.$/, '') : String(error));
  }
}

function refuse(problem: string): never {
  process.stderr.write(`${problem}; npm run dst -- --help shows all of them.\n`);
  process.exit(2);
}

const values = parseFlags(process.argv.slice(2));
if (values.help) {
  process.stdout.write(USAGE);
  process.exit(0);
}
if (values.tasks && values.replicas) refuse('--tasks and --replicas exclude each other');
const { gossip } = values;
if (gossip !== undefined && gossip !== 'lan' && gossip !== 'local') refuse('--gossip must be lan or local');
const [seeds, from] = [Number(values.seeds), Number(values.from)];
if (!Number.isSafeInteger(seeds) || seeds < 1 || !Number.isSafeInteger(from)) {
  refuse('--seeds must be a positive integer, and --from an integer');
}

function replayCommand(seed: number): string {
  const kinds = [
    'tasks',
    'graphs',
    'sizes',
    'scaling',
    'replicas',
    'stops',
    'health',
    'workers',
    'zones',
    'combined',
    'drift',
  ] as const;
  const flags = kinds.filter((kind) => values[kind]).map((kind) => `--${kind}`);
  if (gossip !== undefined) flags.push(`--gossip ${gossip}`);
  return ['npm run dst --', ...flags, `--from ${seed} --seeds 1 --trace`].join(' ');
}

const { TaskWorld } = await import('./tasks/world.js');
const { GraphWorld } = await import('./tasks/graphs.js');
const { SizedWorld } = await import('./sizes/world.js');
const { World } = await import('./world.js');
const { Fallback, REQUESTS_ONLY } = await import('../lambda/race.js');
const { healthSchedule } = await import('./health.js');
const { workerSchedule } = await import('./workers.js');
const { zoneSchedule } = await import('./zones.js');
const { stageStory } = await import('./stage.js');
const { COMBINED } = await import('./combined.js');
const { DRIFT } = await import('./drift.js');
const STORIES = [
  [values.graphs, (seed: number, trace: boolean) => new GraphWorld(seed, { trace })],
  [values.sizes, (seed: number, trace: boolean) => new SizedWorld(seed, { trace })],
  [values.health, healthSchedule],
  [values.workers, workerSchedule],
  [values.zones, zoneSchedule],
  [values.combined, (seed: number, trace: boolean) => stageStory(COMBINED, seed, trace)],
  [values.drift, (seed: number, trace: boolean) => stageStory(DRIFT, seed, trace)],
] as const;
const story = STORIES.find(([isChosen]) => isChosen)?.[1] ?? null;
const startedMs = performance.now();
let failed = 0;
let steps = 0;
const counted = new Map<string, number>();
const count = (what: string, n: number): void => {
  counted.set(what, (counted.get(what) ?? 0) + n);
};
for (let seed = from; seed < from + seeds; seed++) {
  const world = values.tasks
    ? new TaskWorld(seed, { trace: values.trace })
    : story !== null
      ? story(seed, values.trace)
      : new World(seed, {
          trace: values.trace,
          agentsOnly: true,
          scaling: values.scaling,
          replicas: values.replicas,
          stops: values.stops,
          claims: !values.unclaimed,
          ...(gossip === undefined ? {} : { gossip }),
          ...(values.unshared ? { behavior: { fleetTokenScope: 'none' } } : {}),
        });
  if (world instanceof World && story === null) new Fallback(world, REQUESTS_ONLY);
  try {
    const report = world.run();
    steps += report.steps;
    if ('launched' in report) {
      count('launches', report.launched);
      count('needed launches', report.needed);
    } else for (const [what, n] of Object.entries({ ...report.ended, ...report.counters })) count(what, n);
  } catch (error) {
    failed++;
    process.stdout.write(`seed ${seed}: ${error instanceof Error ? error.message : String(error)}\n`);
    if (values.trace && error instanceof Error) process.stdout.write(`${error.stack}\n`);
    process.stdout.write(`  replay: ${replayCommand(seed)}\n`);
  }
  if (values.trace) process.stdout.write(`${JSON.stringify(world.plan)}\n${world.trace.join('\n')}\n`);
}
const seconds = (performance.now() - startedMs) / 1000;
process.stdout.write(
  `${seeds} schedules from seed ${from}: ${seeds - failed} passed, ${failed} failed; ` +
    `${[`${steps} steps`, ...[...counted].map(([what, n]) => `${n} ${what}`)].join(', ')}, ${seconds.toFixed(1)} s\n`,
);
process.exit(failed === 0 ? 0 : 1);
