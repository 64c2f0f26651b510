import { describe, expect, it, onTestFinished } from 'vitest';
import { NO_RESOURCES } from '../../hardware/resources.ts';
import { throwOnBrokenInvariants } from '../../invariant.ts';
import type { PlacedTask } from '../../scaling/demand.ts';
import { Bin } from '../../scaling/packing.ts';
import { parseSize, sizedSpec, sizeText } from '../../scaling/size.ts';
import { createSizer, stepSizer } from '../../scaling/sizer.ts';
import { checkDraft } from '../../scaling/sizer-check.ts';
import { type Draft, startDraft } from '../../scaling/sizer-draft.ts';
import { type Catalog, catalogOf, cheapestSize, sizeOfSlot, typesOfSlot } from '../../sizes/node-sizes.ts';
import { launchRequest } from '../../slots/launch.ts';
import { parseSpec } from '../../spec/parse.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';

const SIZES = ['large', 'xlarge', '2xlarge', '4xlarge', '8xlarge'];
const MIXED = ['c6i', 'm6i', 'r6i'].flatMap((family) => SIZES.map((size) => `${family}.${size}`));
const IDLE_MS = 300_000;
const need = (cpus: number, gib: number, gpus = 0) => ({ ...NO_RESOURCES, cpus, memoryMiB: gib * 1024, gpus });
const blocking = { ...need(1, 1), mayBlockScaleIn: true };
const times = <T>(count: number, value: T): T[] => Array(count).fill(value);

function specWith(types: string[], scaling: object = {}, workload: object = {}): Spec {
  const parsed = parseSpec(
    JSON.stringify({
      format: 1,
      version: 1,
      cluster: 'lab',
      clusterUid: 'a',
      desired: 0,
      scaling: { min: 0, max: 10, targets: [{ metric: 'tasks', perNode: 32 }], scaleOutCooldownMs: 0, ...scaling },
      launch: {
        templateId: 'lt-00000000',
        templateVersion: 1,
        pools: types.map((instanceType) => ({ instanceType, zone: 'us-east-1a', subnetId: 'subnet-1' })),
      },
      workloads: [{ name: 'tasks', kind: 'tasks', maxTasks: 32, ...workload }],
      gossip: { preset: 'lan', port: 7946, secretId: 's' },
      bucket: 'bucket',
    }),
  );
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** A cluster in which the test says which slots have nodes, and which tasks run and wait. */
class Cluster {
  spec: Spec;
  /** The instance type of the node in each slot. A node's ID is its slot. */
  nodes: Record<number, string> = {};
  waiting: ReturnType<typeof need>[] = [];
  running: PlacedTask[] = [];
  minSlots = 0;
  readonly #sizer = createSizer();
  #nowMs = 0;

  constructor(types = MIXED, scaling: object = {}, workload: object = {}) {
    this.spec = specWith(types, scaling, workload);
  }

  /** Starts with these nodes, as if tasks had needed them. */
  with(...types: string[]): this {
    const catalog = catalogOf(this.spec) as Catalog;
    this.nodes = { ...types };
    const sizes = Object.fromEntries(types.map((type, slot) => [slot, catalog.byType.get(type)?.instance]));
    this.spec = sizedSpec(this.spec, { desired: types.length, removedSlots: [], sizes: sizes as never });
    return this;
  }

  run(slot: number, task: ReturnType<typeof need>, isMovable = true): this {
    this.running.push({ need: task, node: String(slot), isMovable });
    return this;
  }

  /** Decides every five seconds, and returns the type of each slot's size. */
  after(ms: number): string[] {
    for (const untilMs = this.#nowMs + ms; this.#nowMs <= untilMs; this.#nowMs += 5_000) {
      const { spec, waiting, running, minSlots } = this;
      const nowMs = monoMs(this.#nowMs);
      const nodes = Object.entries(this.nodes).map(([id, instanceType]) => ({
        id,
        slot: Number(id),
        instanceType,
        isLeaving: false,
      }));
      const limits = {
        scalerSlots: minSlots,
        slotRange: { min: minSlots, max: spec.scaling?.max ?? 0 },
        removable: [],
      };
      const view = {
        spec,
        catalog: catalogOf(spec) as Catalog,
        nodes,
        demand: { waiting, running },
        demandSeenMs: nowMs,
      };
      this.spec = sizedSpec(spec, stepSizer(this.#sizer, { ...view, ...limits }, nowMs));
    }
    const catalog = catalogOf(this.spec) as Catalog;
    const typeOf = (slot: number) =>
      [...catalog.byType].find(([, size]) => size === sizeOfSlot(catalog, this.spec, slot))?.[0];
    return [...slotsOf(this.spec)].map((slot) => (typesOfSlot(this.spec, slot) && typeOf(slot)) ?? 'any');
  }
}

function planFor(waiting: ReturnType<typeof need>[], cluster = new Cluster()) {
  cluster.waiting = waiting;
  return cluster.after(10_000);
}

describe('new nodes', () => {
  it('wait for the cooldown only if the cluster has a slot', () => {
    const slow = { scaleOutCooldownMs: 60_000 };
    expect(planFor([need(1, 1)], new Cluster(MIXED, slow))).toEqual(['c6i.large']);
    const busy = new Cluster(MIXED, slow).with('c6i.large').run(0, need(2, 1));
    expect(planFor([need(1, 1)], busy)).toEqual(['c6i.large']);
    expect(busy.after(60_000)).toEqual(['c6i.large', 'c6i.large']);
  });

  it('have the cheapest size that holds their tasks', () => {
    expect(planFor([need(1, 1)])).toEqual(['c6i.large']);
    expect(planFor([need(32, 8)])).toEqual(['c6i.8xlarge']);
    expect(planFor([need(2, 100)])).toEqual(['r6i.4xlarge']);
  });

  it('take small tasks beside a large one', () => {
    expect(planFor([...times(14, need(1, 1)), need(2, 100)])).toEqual(['r6i.4xlarge']);
  });

  it('save addresses and volumes, as far as a straggler would not cost more', () => {
    expect(planFor(times(16, need(1, 1)))).toEqual(['c6i.4xlarge']);
    expect(planFor(times(800, blocking), new Cluster(MIXED, { max: 1_000 }))).toEqual(times(100, 'c6i.2xlarge'));
  });

  it('are larger if their number is limited', () => {
    expect(planFor(times(16, blocking), new Cluster(MIXED, { max: 20 }))).toHaveLength(8);
    expect(planFor(times(16, blocking), new Cluster(MIXED, { max: 10 }))).toHaveLength(4);
    expect(planFor(times(16, blocking), new Cluster(MIXED, { max: 2 }))).toEqual(['c6i.4xlarge']);
  });

  it('count memory and GPUs, and not only tasks', () => {
    expect(planFor(times(4, need(0, 5)), new Cluster(['m5.large']))).toHaveLength(4);
    expect(planFor(times(4, need(0, 5)), new Cluster(['r5.large'], {}, { memoryMiB: 6_144 }))).toHaveLength(4);
    expect(planFor(times(3, need(0, 1, 1)), new Cluster(['g5.xlarge'], {}, { gpuMemoryMiB: 20_000 }))).toHaveLength(3);
    const models = new Cluster(['g4dn.xlarge', 'g5.xlarge', 'g6.xlarge'], {}, { gpuMemoryMiB: 15_360 });
    expect(planFor(times(4, need(0, 1, 1)), models)).toHaveLength(4);
  });

  it('keep all types of the same vCPUs, unless a task needs more memory', () => {
    expect(planFor([need(0, 1)], new Cluster(['m5.large', 'r5.large']))).toEqual(['any']);
    expect(planFor([need(0, 12)], new Cluster(['m5.large', 'r5.large']))).toEqual(['r5.large']);
  });

  it('are planned for a task that may just fit, but not for one that cannot', () => {
    expect(planFor([need(0, 7)], new Cluster(['m5.large']))).toHaveLength(1);
    expect(planFor([need(0, 8), need(64, 1)], new Cluster(['m5.large']))).toEqual([]);
  });

  it('leave a backlog if the target asks for one', () => {
    const cluster = new Cluster(['m5.large'], { targets: [{ metric: 'tasks', perNode: 8 }] }, { maxTasks: 4 });
    expect(planFor(times(6, need(0, 5)), cluster)).toHaveLength(3);
  });

  it('do not make small tasks wait for a size without capacity', () => {
    const cluster = new Cluster();
    expect(planFor([need(2, 100), need(1, 1)], cluster)).toEqual(['r6i.4xlarge']);
    expect(cluster.after(cluster.spec.policy.bootTimeoutMs)).toEqual(['r6i.4xlarge', 'c6i.large']);
  });
});

describe('the limits', () => {
  it('hold, and the record names the one that makes tasks wait', () => {
    const byVCpus = new Cluster(MIXED, { totalVCpuMax: 40 });
    expect(planFor(times(3, need(16, 1)), byVCpus)).toEqual(['c6i.4xlarge', 'c6i.4xlarge']);
    expect(byVCpus.spec.sizeLimit).toBe('totalVCpuMax');
    const byNodes = new Cluster(MIXED, { max: 1 });
    expect(planFor(times(2, need(32, 1)), byNodes)).toEqual(['c6i.8xlarge']);
    expect(byNodes.spec.sizeLimit).toBe('max');
    planFor([need(32, 1)], byNodes);
    expect(byNodes.spec.sizeLimit).toBeUndefined();
  });

  it('hold after they were lowered', () => {
    expect(
      new Cluster(MIXED, { totalVCpuMax: 20 }).with('c6i.4xlarge', 'm6i.4xlarge').run(0, need(16, 1)).after(0),
    ).toEqual(['c6i.4xlarge']);
  });

  it('let a large task replace an idle node without the cooldown', () => {
    expect(planFor([need(32, 1)], new Cluster(MIXED, { totalVCpuMax: 32 }).with('c6i.large'))).toEqual(['c6i.8xlarge']);
  });

  it('let running tasks finish before a large task takes their place', () => {
    const cluster = new Cluster(MIXED, { totalVCpuMax: 32 }).with('c6i.large').run(0, need(1, 1));
    cluster.minSlots = 1;
    expect(planFor([need(32, 1), ...times(4, need(1, 1))], cluster)).toEqual(['c6i.large']);
    expect(cluster.spec.closedSlots).toEqual([0]);
    cluster.running = [];
    expect(cluster.after(0)).toEqual(['c6i.8xlarge']);
  });

  it('do not let a later task displace an earlier one', () => {
    const cluster = new Cluster(MIXED, { totalVCpuMax: 32 });
    expect(planFor([need(32, 1)], cluster)).toEqual(['c6i.8xlarge']);
    expect(planFor([need(32, 1), need(1, 200)], cluster)).toEqual(['c6i.8xlarge']);
  });
});

describe('a node', () => {
  it('is given up only after the idle timeout', () => {
    const cluster = new Cluster().with('c6i.large');
    expect(cluster.after(IDLE_MS - 5_000)).toHaveLength(1);
    expect(cluster.after(10_000)).toEqual([]);
  });

  it('stays if it is used well, or if the minimum needs it', () => {
    expect(
      new Cluster()
        .with('c6i.4xlarge')
        .run(0, need(12, 1))
        .after(2 * IDLE_MS),
    ).toEqual(['c6i.4xlarge']);
    const cluster = new Cluster().with('c6i.large', 'c6i.8xlarge');
    cluster.minSlots = 2;
    expect(cluster.after(2 * IDLE_MS)).toEqual(['c6i.large', 'c6i.large']);
  });

  it('is exchanged for a smaller one if its tasks can move', () => {
    expect(
      new Cluster()
        .with('r6i.8xlarge')
        .run(0, need(1, 1))
        .after(IDLE_MS + 10_000),
    ).toEqual(['c6i.large']);
  });

  it('stays if EC2 had only a larger type than its slot asked for', () => {
    const cluster = new Cluster().with('r6i.4xlarge').run(0, need(2, 100));
    cluster.nodes[0] = 'm6i.8xlarge';
    cluster.after(2 * IDLE_MS);
    expect(cluster.spec).toMatchObject({ desired: 1, removedSlots: [] });
    expect(cluster.spec.closedSlots).toBeUndefined();
  });

  it('gives its tasks to a node that stays', () => {
    const cluster = new Cluster().with('c6i.large', 'c6i.large').run(0, need(1, 1)).run(1, need(1, 1));
    expect(cluster.after(3 * IDLE_MS)).toEqual(['c6i.large']);
  });

  it('is closed while tasks without checkpoints run, and leaves new tasks to other nodes', () => {
    const cluster = new Cluster().with('c6i.8xlarge').run(0, need(1, 1), false);
    expect(cluster.after(3 * IDLE_MS)).toEqual(['c6i.8xlarge']);
    expect(planFor([need(1, 1)], cluster)).toEqual(['c6i.8xlarge', 'c6i.large']);
    expect(cluster.spec.closedSlots).toEqual([0]);
  });

  it('gets a replacement that holds its tasks, also if it is larger than its slot asked for', () => {
    const cluster = new Cluster(['m5.large', 'r5.large']).with('m5.large');
    cluster.nodes[0] = 'r5.large';
    expect(cluster.after(0)).toEqual(['any']);
    expect(cluster.run(0, need(0, 12)).after(0)).toEqual(['r5.large']);
  });
});

describe('the check of a plan', () => {
  /** Slot 0 is the On-Demand base, and each slot has 2 vCPUs. */
  function draftOf(scaling: object): Draft {
    const sized = new Cluster(MIXED, scaling).with('c6i.large', 'c6i.large').spec;
    const spec = { ...sized, launch: { ...sized.launch, onDemandBase: 1 } };
    const terms = { catalog: catalogOf(spec) as Catalog, slotRange: { min: 2, max: spec.scaling?.max ?? 0 } };
    const facts = { nodes: [], demand: { waiting: [], running: [] }, demandSeenMs: monoMs(0) };
    return startDraft(createSizer(), { spec, ...terms, ...facts, scalerSlots: 0, removable: [] }, monoMs(0));
  }
  const add = ({ change, view }: Draft) => change.added.push(new Bin(cheapestSize(view.catalog), 1));
  const remove = (index: number) => (draft: Draft) => draft.change.remove(draft.slots[index] as never);
  const close = ({ change, slots }: Draft) => change.closed.add(slots[0] as never);

  it.each([
    ['a node too many', { max: 2 }, add, 'keeps the limits', [0, 1]],
    ['too many vCPUs', { totalVCpuMax: 5 }, add, 'keeps the limits', [0, 1]],
    ['a gap in the minimum', { totalVCpuMax: 4 }, remove(1), 'fills the minimum', [0, 'new']],
    ['a removed base', {}, remove(0), 'On-Demand base', [1, 0]],
    ['a closed base', {}, close, 'On-Demand base', [0, 1]],
  ])('finds and corrects %s', (_, scaling, spoil, statement, slots) => {
    const draft = draftOf(scaling);
    checkDraft(draft);
    spoil(draft);
    expect(() => checkDraft(draft)).toThrow(statement);
    onTestFinished(() => throwOnBrokenInvariants());
    throwOnBrokenInvariants(false);
    checkDraft(draft);
    const { kept, added, closed } = draft.change;
    expect([...[...kept].map(({ slot }) => slot), ...added.map(() => 'new')]).toEqual(slots);
    expect(closed.size).toBe(0);
  });
});

describe('the types of a slot', () => {
  it('are the cheapest three first, and then those up to three times the price', () => {
    expect(typesOfSlot(new Cluster().with('c6i.xlarge').spec, 0)).toEqual([
      ['c6i.xlarge', 'm6i.xlarge', 'r6i.xlarge'],
      ['c6i.2xlarge', 'c6i.xlarge', 'm6i.2xlarge', 'm6i.xlarge', 'r6i.xlarge'],
    ]);
  });

  it('have no further vCPUs under totalVCpuMax, also for a caller without a plan', () => {
    const { spec } = new Cluster(MIXED, { totalVCpuMax: 64 }).with('m6i.xlarge');
    const { overrides } = launchRequest(spec, { slot: 0, generation: 1, attempt: 0 });
    expect(overrides.map(({ instanceType }) => instanceType)).toEqual(['m6i.xlarge', 'r6i.xlarge']);
  });

  it('leave out a type of unknown size, unless no other holds the task', () => {
    const types = [...MIXED, 'zz9.large', 'zz9.24xlarge'];
    expect(typesOfSlot(specWith(types), 0)).toEqual(typesOfSlot(specWith(MIXED), 0));
    expect(planFor([need(32, 8), need(64, 8)], new Cluster(types))).toEqual(['zz9.24xlarge']);
    expect(planFor([need(32, 8)], new Cluster(types))).toEqual(['c6i.8xlarge']);
  });

  it('are not restricted if the types are alike or all unknown, or if the cluster scales with something else', () => {
    expect(typesOfSlot(specWith(['m6i.large', 'zz9.large']), 0)).toBeNull();
    expect(typesOfSlot(specWith(['zz9.large', 'zz9.xlarge']), 0)).toBeNull();
    expect(typesOfSlot(specWith(MIXED, { min: 1, targets: [{ metric: 'cpu', perNode: 50 }] }), 0)).toBeNull();
  });

  it('survive in a size record that earlier releases can read, with the most slots', () => {
    const size = { vCpus: 4, memoryMiB: 8_192, gpus: 0, gpuMemoryMiB: 0 };
    const change = { cause: 'tasks', load: 1, headroom: 0, from: 0, atMs: wallMs(0), by: 'i-1' } as const;
    const sizes = { ...times(10_000, size) };
    const slots = { desired: 10_000, removedSlots: [], closedSlots: [3], sizes, limitedBy: 'totalVCpuMax' } as const;
    const record = { revision: 1, specVersion: 1, change, ...slots };
    expect(sizeText(record).length).toBeLessThan(131_072);
    expect(parseSize(sizeText(record))).toEqual({ ok: true, value: record });
  });
});
