/** What the users of a cluster do in a story: deployments, the commands of `synkti`, requests, and tasks. */
import { runScript } from '@synkti/aws/fallback/run';
import { readCluster } from '@synkti/core/fallback/cluster-snapshot';
import { fillSlots } from '@synkti/core/launches/fill';
import { EMPTY_RECORD, RELEASE_KEY, releaseText } from '@synkti/core/release/record';
import { pick } from '@synkti/core/rng';
import { nextSlotLaunch } from '@synkti/core/slots/nodes';
import { commandNote } from '@synkti/core/spec/commands';
import { sizeNote } from '@synkti/core/spec/size-override';
import { specParameterName } from '@synkti/core/spec/spec';
import { after, type WallMs } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import { folderOf } from '../world/inputs.ts';
import { type Behavior, commandOf } from '../world/program.ts';
import { FLAWS, flawIn } from '../world/services.ts';
import { CLUSTER, deploymentIn, poolsOf, typesIn, zonesIn } from '../world/setup.ts';
import type { SpecChange, World } from '../world/world.ts';
import { type Commands, endLater, targets, zoneIn } from './command.ts';
import { Words } from './words.ts';

const distinct = <T>(values: readonly T[]): T[] => [...new Set(values)];

/** Changes the spec as the commands of `synkti` do. */
const command = (world: World, change: SpecChange): void => world.publish({ ...commandNote(world.spec), ...change });

function setPause(world: World, paused: boolean, pausedUntilMs: WallMs | null = null): void {
  command(world, { policy: { ...world.spec.policy, paused, pausedUntilMs } });
}

export const OPERATOR: Commands = {
  /**
   * `web=good`, or a defect or a flaw of services.ts, gives a workload a new version. `template=` and `image=` change the launch
   * template or only its machine image, with a defect that can also be `boot`, `missing`, or `fails`. `types=`, `zones=`, `base=`, `nodes=`, and `replicas=` change those.
   * `in-place` and `ignore-errors` set `synkti:replaceInPlace` and `synkti:ignoreServerErrors`, and `add-defaults` gives a cluster the defaults, as an upgrade does.
   */
  deploy({ world, words }) {
    const { spec } = world;
    const version = String(world.deployments.length + 1);
    const replicas = words.list('replicas')?.map(Number);
    const workloads = spec.workloads.map((workload) => {
      const count = replicas?.[['alpha', 'beta'].indexOf(workload.name)];
      if (count !== undefined) return { ...workload, replicas: count };
      if (!words.has(workload.name)) return workload;
      const kind = words.choice(workload.name, 'good', 'exits', 'stalls', 'pages', ...FLAWS);
      const variable = FLAWS.some((flaw) => flaw === kind) ? 'FLAW' : 'DEFECT';
      return { ...workload, environment: { VERSION: version, ...(kind !== 'good' && { [variable]: kind }) } };
    });
    const { pools, templateDigest: before = 't1-ami-1' } = spec.launch;
    const types = typesIn(words) ?? distinct(pools.map(({ instanceType }) => instanceType));
    const zones = zonesIn(words) ?? distinct(pools.map(({ zone }) => zone));
    const part = ['template', 'image'].find((name) => words.has(name));
    const templateDigest = part === undefined ? before : before.replace(part === 'image' ? /\d+$/ : /\d+/, version);
    const defect =
      part === undefined ? 'good' : words.choice(part, 'good', 'exits', 'stalls', 'boot', 'missing', 'fails');
    if (defect === 'missing') world.cloud.missingImages.add(templateDigest);
    if (defect === 'fails') world.traffic.failingImages.add(templateDigest);
    else if (defect !== 'good') world.breakages.add({ templateDigest, defect: defect === 'missing' ? 'boot' : defect });
    const onDemandBase = words.number('base');
    const base = onDemandBase !== undefined && { onDemandBase };
    const maxZoneSpotPercent = words.number('zone-share');
    const share = maxZoneSpotPercent !== undefined && { maxZoneSpotPercent };
    const { replacesInPlace: _, ignoresErrors: __, ...kept } = spec.deployment ?? {};
    const change = {
      ...(words.has('in-place') && { replacesInPlace: true }),
      ...(words.has('ignore-errors') && { ignoresErrors: true }),
      ...(words.has('add-defaults') && deploymentIn(new Words([]), true)),
    };
    const deployment = { ...kept, ...change };
    world.stack.update(
      {
        workloads,
        deployment,
        launch: { ...spec.launch, ...base, ...share, templateDigest, pools: poolsOf(types, zones) },
      },
      part !== undefined,
      { desired: words.number('nodes') },
    );
  },
  /** Deploys the version before the current one again, as a pipeline does that repeats a failed job. `back=2` goes further. */
  redeploy({ world, words }) {
    const earlier = world.deployments.at(-1 - (words.number('back') ?? 1));
    if (earlier !== undefined)
      world.stack.update(earlier, earlier.launch.templateDigest !== world.spec.launch.templateDigest);
  },
  /** Removes what the version `back=` deployments ago needs, so that its new nodes fail. `how=` is `exits` or `boot`. */
  revoke({ world, words }) {
    const spec = world.deployments.at(-1 - (words.number('back') ?? 1));
    world.stack.revoked = spec === undefined ? null : { spec, defect: words.choice('how', 'exits', 'boot') };
    world.checks.hasOnlyLosses = false;
  },
  /** Returns to the last earlier deployment without a defect. */
  rollback({ world }) {
    const former = world.deployments
      .slice(0, -1)
      .findLast((spec) => world.isSound(spec) && !spec.workloads.some(flawIn));
    if (former !== undefined)
      world.stack.update(former, former.launch.templateDigest !== world.spec.launch.templateDigest);
  },
  /**
   * `nodes=` sets the size, for a cluster that scales only with `for=`. `min=`, `max=`, and `vcpus=` set its limits.
   * With `by-hand`, the app keeps its own size, as with `synkti scale`. Otherwise the app has the new one too.
   */
  scale(call) {
    const { world, words } = call;
    const { scaling } = world.spec;
    const desired = words.number('nodes');
    const before = { ...world.spec, desired: world.slots.size };
    const appSize = words.has('by-hand') ? sizeNote(before, world.context().wallMs) : undefined;
    if (scaling === undefined) {
      command(world, { appSize, desired: desired ?? world.spec.desired });
      return;
    }
    const max = words.number('max') ?? scaling.max;
    const min = Math.min(max, words.number('min') ?? scaling.min);
    const untilMs = after(world.context().wallMs, words.time('for') ?? 0);
    const pin = desired === undefined ? {} : { pin: { desired: Math.max(min, Math.min(max, desired)), untilMs } };
    const totalVCpuMax = words.number('vcpus');
    command(world, { appSize, scaling: { ...scaling, min, max, ...pin, ...(totalVCpuMax && { totalVCpuMax }) } });
    endLater(call, () => {});
  },
  /** A deployment gives a cluster that scales its present size as a fixed one. With `for=`, a later one lets it scale again. */
  'fix-size'(call) {
    const { world } = call;
    const { scaling, appSize: _, ...fixed } = world.spec;
    const desired = world.slots.size;
    world.spec = fixed;
    world.stack.write({ desired });
    endLater(call, () => scaling && world.stack.write({ scaling, appSize: undefined }));
  },
  /** With `expires`, the spec has the end of the pause, and nobody resumes the cluster. */
  pause(call) {
    const { world, words } = call;
    const expires = words.has('expires');
    setPause(world, true, expires ? after(world.context().wallMs, words.time('for') ?? 0) : null);
    endLater(call, () => expires || setPause(world, false));
  },
  /** Like `synkti update`, it replaces the nodes of other template versions, even if only their machine image differs. It also has `again`. */
  update({ world, words }) {
    const { resolvesTags: _, ...launch } = world.spec.launch;
    const again = words.has('again') && { resolvesTags: true, templateVersion: world.cloud.newTemplateVersion() };
    world.stack.write({ launch: { ...launch, exactVersion: true, ...again } });
  },
  /** Pushes another image under the tag of `web`. With `deletes`, a lifecycle rule removes the one before it. */
  push({ world: { registry }, words }) {
    if (words.has('deletes')) registry.deleted.add(`push-${registry.pushes}`);
    registry.pushes++;
  },
  /** Like the command, it writes the release record and then the same spec, and refuses to avoid the last zone. */
  'avoid-zone'(call) {
    const { world } = call;
    const zone = zoneIn(call.words) ?? '';
    const write = (isAvoided: boolean): void => {
      const record = world.releaseRecord ?? EMPTY_RECORD;
      const avoidedZones = [
        ...(record.avoidedZones ?? []).filter((other) => other !== zone),
        ...(isAvoided ? [zone] : []),
      ];
      if (isAvoided && world.spec.launch.pools.every((pool) => avoidedZones.includes(pool.zone))) return;
      world.s3.put('operator', RELEASE_KEY, releaseText({ ...record, avoidedZones }));
      command(world, {});
    };
    write(true);
    endLater(call, () => write(false));
  },
  drain(call) {
    for (const { machine } of targets(call)) machine?.stop();
  },
  /** Launches the next node of `slot=` once, unless the slot already has two. */
  replace({ world, words, rng }) {
    const slot = words.number('slot') ?? pick(rng, [...world.slots]);
    if (slot === undefined || !world.slots.has(slot) || world.live.filter((node) => node.slot === slot).length > 1)
      return;
    const parts = world.functions.partsOf('operator');
    const untilMs = after(world.context().nowMs, MINUTE_MS);
    const launch = async (): Promise<void> => {
      const cluster = await runScript(readCluster({ name: CLUSTER, parameter: specParameterName(CLUSTER) }), parts);
      if (!cluster.ok) return;
      const { spec, nodes } = cluster.value;
      const action = { type: 'fill', slotLaunch: nextSlotLaunch(slot, nodes), kind: 'best-effort' } as const;
      await runScript(fillSlots([action], spec, { untilMs, configRetryMs: 0, launchedBy: 'operator', nodes }), parts);
    };
    world.queue.spawn(launch());
  },
  /** The requests in flight in the whole cluster. */
  load({ world, words }) {
    world.load = words.number('requests') ?? 0;
  },

  /** `count=` submits an array, or with `singles` as many separate tasks. With `dies`, the client is turned off early. */
  submit({ world, words }) {
    const id = words.text('id') ?? `t${world.checks.commands}`;
    const [count, maxRunning] = [words.number('count'), words.number('max-running')];
    const line = taskLine(words);
    const array = count === undefined ? undefined : `0-${count - 1}${maxRunning === undefined ? '' : `%${maxRunning}`}`;
    const singles = Array.from({ length: words.has('singles') ? (count ?? 1) : 0 }, (_, i) => ({
      ...line,
      id: `${id}-${i}`,
    }));
    world.tasks.submit(singles.length > 0 ? singles : [{ ...line, id, array }], words.has('dies'));
  },
  /**
   * Cancels the task or array `id=`, or a random task, also with `keep-files`. With `dies`, the client is turned off after
   * its first write.
   */
  cancel({ world, words, rng }) {
    const name = words.text('id') ?? pick(rng, [...world.tasks.open])?.id ?? '';
    const ids = world.tasks.named(name).map(({ id }) => id);
    world.tasks.cancel(ids, words.has('dies') ? 1 : undefined, words.has('keep-files'));
  },
  retry({ world }) {
    world.tasks.retry();
  },
};

/** The options of a task, and the behavior of its program: see world/program.ts. */
function taskLine(words: Words): object {
  const seconds = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : `${ms / 1_000}s`);
  const reaction = words.has('saves-on') && {
    savesOn: words.choice('saves-on', 'notification', 'termination', 'nothing'),
    ignores: words.has('ignores'),
    saveMs: words.time('save') ?? 100,
    afterwards: words.choice('then', 'exits', 'continues', 'fails', 'dies'),
  };
  const idling = (words.has('waits-from') || words.has('gpu-use')) && {
    waitsFromMs: words.time('waits-from'),
    waitsForMs: words.time('waits-for'),
    printsEveryMs: words.time('prints-every'),
    gpuUse: words.has('gpu-use') ? words.choice('gpu-use', 'none', 'unknown') : undefined,
  };
  const behavior: Behavior = {
    workMs: words.time('work') ?? MINUTE_MS,
    markerMs: words.time('marker') ?? 0,
    exit: words.number('fails') ?? 0,
    deadly: words.has('deadly'),
    ...(words.has('oversized') && { oversized: true }),
    ...(words.has('other-files') && { hasOtherFiles: true }),
    ...(words.has('fragile') && { fragile: true }),
    graceful: !words.has('abrupt'),
    ...(reaction && { reaction }),
    ...(idling && { idling }),
  };
  const deadline = seconds(words.time('deadline'));
  const interval = words.text('checkpoint');
  const checkpoint = { folder: 'state', interval: interval || undefined, notify: words.text('notify') };
  const line = {
    command: commandOf(behavior),
    cpus: words.number('cpus'),
    memory: words.text('memory'),
    gpus: words.text('gpus'),
    disk: words.text('disk'),
    gpuMemory: words.text('gpu-memory'),
    checkpoint: interval === undefined ? undefined : checkpoint,
    suspend: words.has('suspend') || undefined,
    output: words.has('output') ? 'out' : undefined,
    data: words.list('project')?.map(folderOf),
    after: words.list('after'),
    each: words.has('each') ? { VALUE: words.list('each') } : undefined,
    expected: seconds(words.time('expected')),
    deadline: deadline && { at: deadline, policy: words.text('policy') },
    onDemand: words.has('on-demand') || undefined,
    onDemandAfter: words.number('on-demand-after'),
    priority: words.number('priority'),
    retries: words.number('retries'),
    timeLimit: seconds(words.time('time-limit')),
    stopTimeout: seconds(words.time('stop-timeout')),
  };
  return JSON.parse(JSON.stringify(line));
}
