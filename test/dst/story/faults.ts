/** The faults of a story. Those with `for=` end after that time, and last forever without it. */
import { TAG } from '@synkti/core/cloud/tags';
import { launchRequest } from '@synkti/core/slots/launch';
import { DAY_MS, MINUTE_MS } from '@synkti/core/units';
import {
  fail,
  interrupt,
  NEW_ACCOUNT,
  recommendRebalance,
  scheduleMaintenance,
  setCapacity,
  setQuota,
} from '@synkti/emulator/test/internals';
import type { Machine } from '../world/machine.ts';
import { CLEAR_WEATHER } from '../world/network.ts';
import type { Defect } from '../world/services.ts';
import type { World } from '../world/world.ts';
import { blind, type Call, type Commands, endLater, targets, zoneIn } from './command.ts';

const machinesOf = (call: Call): Machine[] =>
  targets(call).flatMap(({ machine }) => (machine?.isRunning ? machine : []));

function lastsFor({ world, words }: Call): number {
  const forMs = words.time('for');
  if (forMs === undefined) throw new Error('This fault needs a time, such as for=30s.');
  world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + forMs);
  return forMs;
}

function spoil(call: Call, defect: Defect): void {
  const workload = call.words.text('of') ?? '';
  for (const machine of machinesOf(call)) machine.spoiled.set(workload, defect);
}

/** Shortages can overlap, so the end of one applies the others again. */
const shortages = new WeakMap<World, Set<() => void>>();

/** Faults that only lose nodes, messages, and calls. */
export const LOSSES: Commands = {
  interrupt(call) {
    const { world, words } = call;
    const noticeMs = words.time('notice') ?? 120_000;
    const how = {
      action: words.has('stops') ? 'stop' : 'terminate',
      noticeMs,
      announce: words.has('silent') ? 'none' : 'both',
    } as const;
    world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + noticeMs);
    for (const { id, record } of targets(call)) {
      const isAlive = record.state === 'running' || record.state === 'pending';
      if (record.lifecycle === 'spot' && isAlive) world.changeEc2((ec2, ctx) => interrupt(ec2, id, how, ctx));
    }
  },
  /** EC2 takes all Spot instances of a zone that have no notice yet, including those that are still pending. */
  reclaim(call) {
    const { world, words } = call;
    const how = { action: 'terminate', noticeMs: words.time('notice') ?? 120_000, announce: 'both' } as const;
    const zone = zoneIn(words);
    call.hit = world.live.filter(
      ({ record }) => record.zone === zone && record.lifecycle === 'spot' && !record.interruption,
    );
    world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + how.noticeMs);
    for (const node of call.hit) {
      node.wasHit = true;
      world.changeEc2((ec2, ctx) => interrupt(ec2, node.id, how, ctx));
    }
  },
  /** With `hangs`, EC2 never ends the instance. */
  crash(call) {
    const [seenAfterMs, hangs] = [call.words.time('seen') ?? 5_000, call.words.has('hangs')];
    for (const { id } of targets(call))
      call.world.changeEc2((ec2, ctx) => fail(ec2, id, hangs ? null : seenAfterMs, ctx));
  },
  /** Suspends the agent. */
  freeze(call) {
    const forMs = lastsFor(call);
    for (const machine of machinesOf(call)) machine.freeze(forMs);
    blind(call);
  },
  restart(call) {
    for (const machine of machinesOf(call)) machine.restart();
  },
  /** A rebalance recommendation. */
  warn(call) {
    // EC2 recommends a rebalance only for Spot instances.
    for (const { id } of targets(call).filter(({ record }) => record.lifecycle === 'spot'))
      call.world.changeEc2((ec2, ctx) => recommendRebalance(ec2, id, ctx));
  },
  /** EC2 schedules the retirement of the host. */
  retire(call) {
    const NotBefore = new Date(call.world.context().wallMs + 14 * DAY_MS);
    const event = { Code: 'instance-retirement', NotBefore, NotAfter: NotBefore } as const;
    for (const { id } of targets(call)) call.world.changeEc2((ec2, ctx) => scheduleMaintenance(ec2, id, event, ctx));
  },
  /** The node asks for on-demand capacity, as it does for a task that would miss its deadline. */
  press(call) {
    const forMs = lastsFor(call);
    const { disturbances } = call.world.checks;
    const report = { freeMemoryMiB: 1_024, freeGpuMemoryMiB: 0, cachedData: [], work: 0 };
    for (const machine of machinesOf(call)) {
      disturbances.pressedUntilMs = Math.max(disturbances.pressedUntilMs, call.world.queue.nowMs + forMs);
      machine.deliver({ type: 'publish', ...report, urgentTasks: 100 });
      machine.after(forMs, () => machine.deliver({ type: 'publish', ...report }));
    }
  },
  /** The chosen nodes reach only each other. */
  partition(call) {
    const { network } = call.world;
    network.partition(new Map(machinesOf(call).map(({ host }) => [host, 1])));
    blind(call);
    endLater(call, () => network.partition(null));
  },
  /** See `CLEAR_WEATHER`. `lost-calls=0.1` sets `lostCalls`, and `slowest=40s` sets `slowMs`. */
  weather(call) {
    const { world, words } = call;
    for (const name of Object.keys(CLEAR_WEATHER) as (keyof typeof CLEAR_WEATHER)[]) {
      const word = name.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`);
      world.weather[name] = (name === 'slowMs' ? words.time('slowest') : words.number(word)) ?? 0;
    }
    blind(call);
    world.queue.after(lastsFor(call), () => Object.assign(world.weather, CLEAR_WEATHER));
  },
};

export const DEFECTS: Commands = {
  /** EC2 has no capacity in the pools that match, or only none for `spot`. */
  shortage(call) {
    const { world, words } = call;
    const [zone, size, instanceType, code] = [
      zoneIn(words),
      words.text('size'),
      words.text('type'),
      words.text('code'),
    ];
    const where = { ...(zone && { zone }), ...(size && { size }), ...(instanceType && { instanceType }) };
    const filter = words.has('spot') ? { ...where, capacityType: 'spot' as const } : where;
    const apply = (): void => void setCapacity(world.cloud.ec2, filter, 0, code);
    const active = shortages.get(world) ?? new Set();
    shortages.set(world, active.add(apply));
    apply();
    endLater(call, () => {
      active.delete(apply);
      setCapacity(world.cloud.ec2, {}, null);
      for (const other of active) other();
    });
  },
  /** In vCPUs. */
  quota(call) {
    const { ec2 } = call.world.cloud;
    const none = { standard: null, other: null };
    if (call.words.has('new-account')) Object.assign(ec2.quotas, NEW_ACCOUNT);
    for (const kind of ['spot', 'on-demand'] as const) {
      const vCpus = call.words.number(kind);
      if (vCpus !== undefined) setQuota(ec2, kind, vCpus);
    }
    endLater(call, () => Object.assign(ec2.quotas, { spot: none, 'on-demand': none }));
  },
  /** AWS locks the account. With `per-pool`, a fleet lists the error for each pool, and its call succeeds. */
  lock(call) {
    const { ec2 } = call.world.cloud;
    const kind = call.words.choice('by', 'verification', 'free-plan', 'policy');
    ec2.lock = { kind, isPerPool: call.words.has('per-pool') };
    endLater(call, () => {
      ec2.lock = null;
    });
  },
  /** A policy denies the functions the termination of nodes. */
  protect(call) {
    const { cloud } = call.world;
    cloud.refusesTerminations = true;
    endLater(call, () => {
      cloud.refusesTerminations = false;
    });
  },
  /** The Region lacks these `families` of instance types. */
  lacks({ world, words }) {
    for (const family of words.list('families') ?? []) world.cloud.ec2.lackingFamilies.add(family);
  },
  /** New nodes in a zone, or of a type, get a defect: see `Breakage`. */
  break(call) {
    const { world, words } = call;
    const defect = words.choice('how', 'exits', 'stalls', 'boot', 'hangs');
    const breakage = { zone: zoneIn(words), instanceType: words.text('type'), defect };
    world.breakages.add(breakage);
    endLater(call, () => world.breakages.delete(breakage));
  },
  /** The service fails its checks on the chosen nodes. A restart cures it only if it is `hung`. With `disk`, a full disk is the cause. */
  sicken(call) {
    const illness = call.words.has('hung') ? 'hung' : 'lasting';
    const machines = machinesOf(call);
    for (const machine of machines) machine.illness = illness;
    if (call.words.has('disk')) for (const machine of machines) machine.deliver({ type: 'disk', fullDisk: '/' });
    endLater(call, () => {
      for (const machine of machines) machine.illness = null;
    });
  },
  /** The workload `of=` keeps exiting on the chosen nodes. */
  'crash-loop': (call) => spoil(call, 'exits'),
  /** It hangs in its next start there. */
  stall: (call) => spoil(call, 'stalls'),
  /** The boot script of the chosen nodes, which must not run yet, downloads for this long. */
  download(call) {
    const forMs = lastsFor(call);
    for (const node of targets(call)) Object.assign(node, { downloadMs: forMs, hasDownloaded: true });
    blind(call);
  },
  /**
   * The versions that run now fail `percent=` of their requests, but pass their health checks.
   * With `everywhere`, all versions do, and with `oldest`, only that of the oldest node.
   */
  incident(call) {
    const { world, words } = call;
    const hit = words.has('oldest') ? world.machines.slice(0, 1) : world.machines;
    endLater(
      call,
      world.traffic.startIncident((words.number('percent') ?? 100) / 100, words.has('everywhere') ? null : hit),
    );
  },
  /** The target group of `web` also has targets outside the cluster, which get half of the requests and fail `percent=` of them. */
  'other-targets'(call) {
    const { traffic } = call.world;
    traffic.otherTargetsShare = (call.words.number('percent') ?? 0) / 100;
    endLater(call, () => {
      traffic.otherTargetsShare = null;
    });
  },
  /** The alarm `name=` fires. The construct's alarm has no other cause than an incident. */
  alarm(call) {
    const [{ alarms }, name] = [call.world, call.words.text('name') ?? ''];
    const isOnErrors = call.world.spec.deployment?.errorAlarms?.includes(name);
    const endIncident = isOnErrors ? call.world.traffic.startIncident(1, call.world.machines) : null;
    alarms.change(name, 1);
    endLater(call, () => {
      alarms.change(name, -1);
      endIncident?.();
    });
  },
  'database-down'(call) {
    call.world.isDatabaseDown = true;
    endLater(call, () => {
      call.world.isDatabaseDown = false;
    });
  },
  outage(call) {
    const { outages } = call.world.cloud;
    const service = call.words.choice('of', 's3', 'ssm', 'ec2', 'elb', 'cloudwatch');
    outages.add(service);
    if (service !== 'elb' || call.world.setup.hasWeb) blind(call);
    call.world.queue.after(lastsFor(call), () => outages.delete(service));
  },
  /** The task workers of the chosen nodes cannot reach S3. */
  'cut-off'(call) {
    const [{ cutOff }, nodes] = [call.world, targets(call)];
    for (const { id } of nodes) cutOff.add(id);
    endLater(call, () => {
      for (const { id } of nodes) cutOff.delete(id);
    });
  },
  /** Sets the clock of the chosen nodes ahead. */
  skew(call) {
    const [machines, byMs] = [machinesOf(call), call.words.time('by') ?? 0];
    for (const machine of machines) machine.skewMs = byMs;
    if (Math.abs(byMs) > MINUTE_MS) blind(call);
    endLater(call, () => {
      for (const machine of machines) machine.skewMs = 0;
    });
  },
  /** A failed launch leaves a volume behind, or a deployment a `snapshot`. */
  orphan({ world, words }) {
    const kind = words.has('snapshot') ? 'snapshot' : 'volume';
    const id = `${kind}-${world.checks.commands}`;
    world.cloud.orphans.set(id, { kind, id, createdMs: world.context().wallMs });
  },
  /** Someone launches a node for `slot=`, which the cluster does not have. */
  stray({ world, words }) {
    const request = launchRequest(world.spec, { slot: words.number('slot') ?? 0, generation: 1, attempt: 0 }, 'spot');
    world.cloud.carryOut({ op: 'launch', request }, 'stranger');
  },
  /** Someone overwrites the tag with the slot of the chosen nodes. */
  untag(call) {
    for (const { id } of targets(call))
      call.world.cloud.carryOut({ op: 'tagNode', instanceId: id, tags: { [TAG.slot]: 'none' } }, 'stranger');
  },
  /** Deletes the records in `slots/`. */
  'delete-records'({ world }) {
    world.checks.hasKeptRecords = false;
    for (const key of world.s3.under('slots/')) world.s3.remove('someone', key);
  },
  /** The parameter is restored with its old text, and SSM counts its versions from 1 again. */
  'delete-spec'(call) {
    const { world } = call;
    const forMs = lastsFor(call);
    world.cloud.parameter = null;
    blind(call);
    world.queue.after(forMs, () => world.publish({}));
  },
};
