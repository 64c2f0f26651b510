/** Decides what the end-to-end test can do in an account, and what that may cost. It changes nothing. */
import { deniedAction } from '@synkti/aws/failure';
import { isOnFreePlan, type Session } from '@synkti/client';
import { quotaGroup, quotaOf, readIdentity, readOfferedTypes, readQuotas, tryLaunch } from '@synkti/client/doctor';
import { type Bootstrap, namedSettings, planUp, readCost, sizeOf, type UpRecord } from '@synkti/client/up';
import { gpuModelOf } from '@synkti/core/hardware/gpu-models';
import { refusalSummary } from '@synkti/core/slots/refusal';
import { sumOf } from '@synkti/core/sum';
import { UserError } from '@synkti/core/text/user-error';
import { probeFis } from '../drill/fis.ts';
import { clusterOf } from './names.ts';
import { STEPS, type Step } from './steps.ts';

/** With nodes of two vCPUs, a node and its replacement fit a new account's quota of five. */
export const JOB_VCPUS = 4;
export const SERVICE_NODES = 2;
/** With a lower limit on vCPUs, `up` would refuse some models. The plan then lowers it to one node. */
const LARGEST_GPU_NODE = '192';
/** The Free plan allows these types, and others that are too small for a node. */
const FREE_TYPES = ['m7i-flex.large', 'c7i-flex.large'];

export interface TestPlan {
  readonly run: string;
  readonly account: string;
  readonly region: string;
  readonly steps: readonly Step[];
  /** Why the account cannot run a step, or the checks that need an interruption. */
  readonly obstacles: Readonly<Partial<Record<Step | 'interruptions', string>>>;
  /** The instance types that replace the defaults. It is null unless the account is on the Free plan. */
  readonly freeTypes: readonly string[] | null;
  /** What `synkti up` would deploy for the job. */
  readonly job: UpRecord;
  readonly gpu: { readonly models: readonly string[]; readonly maxVcpus: number } | null;
  readonly serviceZones: readonly string[];
  readonly bootstrap: Bootstrap['state'];
  readonly minutes: number;
  /** The timer deletes everything this long after the start. */
  readonly limitMinutes: number;
  readonly usd: number;
  readonly highestUsd: number;
}

interface TestRequest {
  readonly run: string;
  readonly release: string;
  readonly steps: readonly Step[];
  readonly gpus: string | undefined;
}

/** @throws UserError */
export async function planTest(session: Session, { run, release, steps, gpus }: TestRequest): Promise<TestPlan> {
  const { account } = await readIdentity(session);
  const upPlan = (part: 'job' | 'gpu', flags: Parameters<typeof namedSettings>[0]) => {
    const cluster = clusterOf(run, part);
    return planUp(session, { cluster, named: namedSettings(flags, cluster), release, ownPython: null });
  };
  const { after: usual, bootstrap } = await upPlan('job', { maxVcpus: String(JOB_VCPUS) });
  const freeTypes = (await isOnFreePlan(session)) === true ? FREE_TYPES : null;
  const job = { ...usual, types: freeTypes ?? usual.types };
  const gpu =
    gpus === undefined ? null : smallestFor((await upPlan('gpu', { gpus, maxVcpus: LARGEST_GPU_NODE })).after);
  const lock = await lockOfAccount(session, job.types);
  const noGpu = gpu && (lock ?? (freeTypes ? 'the Free plan allows no GPU' : await lackOfRoom(session, gpu.types, 1)));
  const noInterruption = (await lackOfRoom(session, job.types, 1, ['spot'])) ?? (await lackOfFis(session));
  const [noJob, noService] = [
    lock ?? (await lackOfRoom(session, job.types, 2)),
    lock ?? (await lackOfRoom(session, job.types, SERVICE_NODES + 1)),
  ];
  const reasons = {
    job: noJob,
    service: noService,
    releases: noService,
    cloudwatch: noService,
    fallback: noService ?? noInterruption,
    gpu: noGpu,
    interruptions: noInterruption,
  };
  const obstacles = Object.fromEntries(Object.entries(reasons).filter(([, reason]) => reason !== null));
  const runnable = steps.filter((step) => obstacles[step] === undefined);
  const hasGpu = gpu !== null && runnable.includes('gpu');
  return {
    run,
    account,
    region: session.region,
    steps,
    obstacles,
    freeTypes,
    job,
    bootstrap,
    gpu: gpu && { models: gpu.gpus, maxVcpus: gpu.maxVcpus },
    serviceZones: await zonesWith(session, job),
    ...(await estimate(session, runnable, noInterruption === null, job, hasGpu ? gpu : null)),
  };
}

/** Limits a cluster to one node of the smallest size that each of its GPU models has. @throws UserError */
function smallestFor(record: UpRecord): UpRecord {
  if (record.gpus.length === 0) throw new UserError('--gpus needs a model, such as L4. To test no GPU, leave it out.');
  const vCpusOf = (model: string): number =>
    Math.min(...record.types.filter((type) => gpuModelOf(type) === model).map((type) => sizeOf(type).vCpus));
  const maxVcpus = Math.max(...record.gpus.map(vCpusOf));
  const types = record.types.filter((type) => gpuModelOf(type) != null && sizeOf(type).vCpus <= maxVcpus);
  return { ...record, maxVcpus, types };
}

/** Says why EC2 refuses the dry run of a Spot node. Returns null if it doesn't, or if the caller may not ask. */
async function lockOfAccount(session: Session, types: readonly string[]): Promise<string | null> {
  const tried = types.map((instanceType) => ({ instanceType, isArm: false }));
  const { last } = await tryLaunch(session, tried, { usesSpot: true, subnetId: undefined });
  if (last.outcome !== 'refused') return null;
  return `EC2 refuses a dry run. ${refusalSummary({ ...last.error, kind: 'configuration' }).replace(/\.$/, '')}`;
}

/** Says why the quotas have no room for this many of the smallest nodes. Returns null if they have, or if they are unknown. */
async function lackOfRoom(
  session: Session,
  types: readonly string[],
  nodes: number,
  kinds: readonly ('spot' | 'on-demand')[] = ['spot', 'on-demand'],
): Promise<string | null> {
  const [type = ''] = types.toSorted((a, b) => sizeOf(a).vCpus - sizeOf(b).vCpus);
  const quotas = await readQuotas(session, [type]).catch(() => []);
  const found = kinds.map((kind) => quotaOf(quotaGroup(type, kind), kind, quotas));
  const { vCpus } = sizeOf(type);
  if (sumOf(found, (quota) => (quota ? Math.floor(quota.value / vCpus) : nodes)) >= nodes) return null;
  const values = found.map((quota) => `"${quota?.name}" is ${quota?.value}`).join(', and ');
  return `it needs ${nodes * vCpus} vCPUs, but the quota ${values}`;
}

const lackOfFis = (session: Session): Promise<string | null> =>
  probeFis(session).then(
    () => null,
    (error: unknown) => {
      const denied = deniedAction(error)?.action;
      return `AWS FIS is not available: ${denied ? `${denied} is denied` : session.explain(error).message.replace(/\.$/, '')}`;
    },
  );

/** One zone of us-east-1 has only old instance types. */
async function zonesWith(session: Session, { zones, types }: UpRecord): Promise<string[]> {
  const offers = await Promise.all(zones.map((zone) => readOfferedTypes(session, [zone])));
  const usable = zones.filter((_, index) => offers[index]?.some((type) => types.includes(type)));
  return (usable.length < 2 ? zones : usable).slice(0, 3);
}

/** FIS charges $0.10 for each minute of an action, and an interruption takes two. */
const INTERRUPTION_USD = { usual: 0.2, highest: 0.4 };
/** The load balancer, metrics, logs, the dashboard, functions, and requests. */
const OTHER_USD_PER_HOUR = 0.1;
/** Creating and deleting the timer and the service. */
const FIXED_MINUTES = 15;

async function estimate(
  session: Session,
  steps: readonly Step[],
  hasInterruptions: boolean,
  job: UpRecord,
  gpu: UpRecord | null,
): Promise<Pick<TestPlan, 'minutes' | 'limitMinutes' | 'usd' | 'highestUsd'>> {
  const sum = (of: (step: Step) => number): number => sumOf(steps, (step) => of(step));
  const minutes = FIXED_MINUTES + sum((step) => STEPS[step].minutes);
  const interruptions = hasInterruptions ? sum((step) => STEPS[step].interruptions) : 0;
  const limitMinutes = gpu === null ? 180 : 240;
  const [cpuCost, gpuCost] = [await readCost(session, job), gpu && (await readCost(session, gpu))];
  // The job's limit is the size of the service. Its dearest types cost more than those of the service.
  const worstPerHour = 2 * cpuCost.worstUsdPerHour + (gpuCost?.worstUsdPerHour ?? 0) + OTHER_USD_PER_HOUR;
  // Spot usually costs about half. A GPU node is often On-Demand, and runs for half of its step.
  const nodesUsd = sum(
    (step) =>
      ((step === 'gpu' ? (gpuCost?.maxUsdPerHour ?? 0) : cpuCost.maxUsdPerHour) / 2) * (STEPS[step].minutes / 60),
  );
  return {
    minutes,
    limitMinutes,
    usd: nodesUsd + (OTHER_USD_PER_HOUR * minutes) / 60 + interruptions * INTERRUPTION_USD.usual,
    // The timer's own work gets an hour.
    highestUsd: worstPerHour * (limitMinutes / 60 + 1) + interruptions * INTERRUPTION_USD.highest,
  };
}
