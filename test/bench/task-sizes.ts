/**
 * Makes the table "Sizes of nodes" in docs/figures.md: 1,000 tasks of mixed sizes on sized nodes and on two fixed sizes.
 * Costs are multiples of the bound in which each task pays only its share of the type that is cheapest for it. The results
 * do not depend on the machine. `--seed N` draws other tasks.
 */
import { parseArgs } from 'node:util';
import { dominantShare, fits } from '../../core/resources.js';
import { chance, randomBetween, randomInt, seededRng } from '../../core/rng.js';
import { type Catalog, catalogOf } from '../../core/scaling/node-sizes.js';
import { parseSpec } from '../../core/spec/parse.js';
import type { Spec } from '../../core/spec/spec.js';
import type { Rng } from '../../core/time.js';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../core/units.js';
import { type BatchTask, playBatch, priceOf } from './_sized-cluster.js';

const { values } = parseArgs({
  options: { seed: { type: 'string', default: '1' }, mix: { type: 'string', default: '' } },
});
const TASKS = 1_000;
const SIZES = ['large', 'xlarge', '2xlarge', '4xlarge', '8xlarge', '12xlarge', '16xlarge'];
const ALL_TYPES = ['c6i', 'm6i', 'r6i'].flatMap((family) => SIZES.map((size) => `${family}.${size}`));
/** The fixed sizes are the smallest that holds every task, and the largest. */
const CLUSTERS = { sized: ALL_TYPES, 'r6i.8xlarge': ['r6i.8xlarge'], 'm6i.16xlarge': ['m6i.16xlarge'] };

function specOf(types: readonly string[], limits: object): Spec {
  const pools = types.map((instanceType) => ({ instanceType, zone: 'us-east-1a', subnetId: 'subnet-1' }));
  const parsed = parseSpec(
    JSON.stringify({
      format: 1,
      version: 1,
      cluster: 'bench',
      clusterUid: 'b1',
      desired: 0,
      scaling: { min: 0, max: 1_000, targets: [{ metric: 'tasks', perNode: 64 }], ...limits },
      launch: { templateId: 'lt-00000000', templateVersion: 1, pools },
      workloads: [{ name: 'tasks', kind: 'tasks', maxTasks: 64 }],
      gossip: { preset: 'lan', port: 7946, secretId: 'bench' },
      bucket: 'bench',
    }),
  );
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

const logUniform = (rng: Rng, low: number, high: number): number => low * (high / low) ** rng.next();

/** A task has 1 to 32 vCPUs with 1 to 8 GiB each, up to 128 GiB, and runs for 5 minutes to 4 hours. */
function drawTask(rng: Rng, atMs: number, cpus = 2 ** randomInt(rng, 6)): BatchTask {
  const memoryMiB = 1024 * Math.min(128, Math.round(cpus * logUniform(rng, 1, 8)));
  const workMs = logUniform(rng, 5 * MINUTE_MS, 4 * HOUR_MS);
  return { atMs, need: { cpus, memoryMiB, gpus: 0, gpuMemoryMiB: 0 }, workMs, isMovable: chance(rng, 0.8) };
}

const singles = (spanMs: number) => (rng: Rng) =>
  Array.from({ length: TASKS }, () => drawTask(rng, randomBetween(rng, 0, spanMs)));

function arrays(rng: Rng): BatchTask[] {
  const tasks: BatchTask[] = [];
  while (tasks.length < TASKS) {
    const task = drawTask(rng, randomBetween(rng, 0, 7 * DAY_MS));
    const members = Math.round(logUniform(rng, 1, 50));
    for (let i = 0; i < members; i++) tasks.push({ ...task, workMs: task.workMs * randomBetween(rng, 0.7, 1.3) });
  }
  return tasks.slice(0, TASKS);
}

const MIXES: Readonly<Record<string, readonly [(rng: Rng) => BatchTask[], object]>> = {
  'Single tasks over a day': [singles(DAY_MS), {}],
  'Single tasks over a week': [singles(7 * DAY_MS), {}],
  'Arrays over a week': [arrays, {}],
  'Any number of vCPUs, over a day': [
    (rng) => singles(DAY_MS)(rng).map(({ atMs }) => drawTask(rng, atMs, Math.round(logUniform(rng, 1, 32)))),
    {},
  ],
  'All at once, at most 512 vCPUs': [singles(0), { totalVCpuMax: 512 }],
};

function lowerBound(tasks: readonly BatchTask[]): number {
  const offers = [...(catalogOf(specOf(ALL_TYPES, {})) as Catalog).byType];
  const hourly = ({ need }: BatchTask): number[] =>
    offers.flatMap(([type, size]) =>
      fits(need, size.capacity) ? priceOf(type, size) * dominantShare(need, size.capacity) : [],
    );
  return tasks.reduce((sum, task) => sum + (Math.min(...hourly(task)) * task.workMs) / HOUR_MS, 0);
}

process.stdout.write(`Seed ${values.seed}\n| Tasks | Bound | ${Object.keys(CLUSTERS).join(' | ')} |\n`);
for (const [name, [draw, limits]] of Object.entries(MIXES).filter(([name]) => name.includes(values.mix))) {
  const tasks = draw(seededRng(`tasks ${values.seed}`));
  const bound = lowerBound(tasks);
  const cells = Object.values(CLUSTERS).map((types) => {
    const { cost, waitsMs } = playBatch(specOf(types, limits), tasks, seededRng(`losses ${values.seed}`));
    const medianMs = waitsMs.sort((a, b) => a - b)[TASKS / 2] ?? Number.NaN;
    return `${(cost / bound).toFixed(2)}, ${Math.round(medianMs / 1_000)} s`;
  });
  process.stdout.write(`| ${name} | $${bound.toFixed(0)} | ${cells.join(' | ')} |\n`);
}
