import { readFileSync } from 'node:fs';
import { basename, extname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { adaptive, type PlanCache } from '@synkti/core/deadline/adaptive';
import type { DeadlinePolicy } from '@synkti/core/deadline/policy';
import { greedyJob, greedyReturnJob, onDemandJob, timeSliced, uniformProgress } from '@synkti/core/deadline/rules';
import type { PlacementStrategy } from '@synkti/core/placement/plan';
import { decodeText, NO_PART } from '@synkti/user-files';
import { firstLine, SimInputError } from '../error.ts';
import { synktiJob } from '../policies/job.ts';
import { autoScaling, fixedSize, type ScalingLimits, type ScalingPolicy, synktiScaler } from '../policies/scaling.ts';
import {
  evenSpread,
  onDemandService,
  type ServicePolicy,
  serviceBase,
  singleZone,
  spotHedge,
} from '../policies/service.ts';
import { greedySpot, onDemandBase, onDemandFallback, onDemandOnly, type TaskPolicy } from '../policies/task.ts';
import type { SynktiService } from '../service/synkti.ts';
import { MIGRATIONS, type SimulateOptions } from './options.ts';

/** Creates the user's policy. Each run gets a new one, because policies can have state. */
export interface CustomPolicy {
  readonly name: string;
  readonly create: () => unknown;
}

export function taskPolicy(
  name: string,
  o: SimulateOptions,
  custom: CustomPolicy | null,
): { readonly policy: TaskPolicy; readonly migration: PlacementStrategy; readonly fallsBack: boolean } {
  const dash = name.lastIndexOf('-');
  const suffix = MIGRATIONS[name.slice(dash + 1)];
  const base = suffix === undefined || dash === -1 ? name : name.slice(0, dash);
  const known = {
    ondemand: onDemandOnly,
    greedy: greedySpot,
    'ondemand-fallback': () => onDemandFallback(o.onDemandAfter),
    base: () => onDemandBase(o.base),
    synkti: greedySpot,
  };
  const policy = policyNamed<TaskPolicy>(base, known, custom, 'choose', ', each also with -naive, -least, or -optimal');
  return { policy, migration: suffix ?? 'minimum-cost', fallsBack: base === 'synkti' && custom?.name !== base };
}

/** Null for `omniscient`, which is a bound and not a policy. */
export function deadlinePolicy(
  name: string,
  o: SimulateOptions,
  custom: CustomPolicy | null,
  plans: PlanCache,
): DeadlinePolicy | null {
  const known = {
    ondemand: onDemandJob,
    greedy: greedyJob,
    'greedy-return': greedyReturnJob,
    'time-sliced': () => timeSliced(o.slices),
    'uniform-progress': () => uniformProgress(),
    'uniform-progress-stay': () => uniformProgress(true),
    adaptive: () => adaptive(plans),
    synkti: synktiJob,
    omniscient: () => null,
  };
  return policyNamed<DeadlinePolicy | null>(name, known, custom, 'step');
}

export function servicePolicy(
  name: string,
  o: SimulateOptions,
  custom: CustomPolicy | null,
): ServicePolicy | SynktiService {
  const synkti = { name, balanceZones: true, spare: 0, overprovision: null };
  const known = {
    ondemand: onDemandService,
    single: singleZone,
    even: evenSpread,
    base: () => serviceBase(o.base),
    spread: () => spotHedge(o.extraReplicas),
    synkti: () => synkti,
    'synkti-capped': () => ({ ...synkti, maxZoneSpotPercent: o.maxZoneSpotPercent }),
    'synkti-overprovision': () => ({ ...synkti, overprovision: o.extraReplicas }),
    'synkti-spare': () => ({ ...synkti, spare: o.extraReplicas }),
    'synkti-unbalanced': () => ({ ...synkti, balanceZones: false }),
  };
  return policyNamed<ServicePolicy | SynktiService>(name, known, custom, 'plan');
}

/** A number after the name is the target, in percent of the capacity: `auto-scaling-45`. */
export function scalingPolicy(
  name: string,
  o: SimulateOptions,
  custom: CustomPolicy | null,
  peak: number,
): { readonly policy: ScalingPolicy; readonly limits: ScalingLimits } {
  const [, base = name, percent] = /^(.+?)(?:-([1-9]\d?|100))?$/.exec(name) ?? [];
  const utilization = percent === undefined ? o.utilization : Number(percent) / 100;
  const { minNodes: min, maxNodes: max, overprovision } = o;
  const limits = { target: utilization * o.replicaRate, min, max, overprovision };
  const known = {
    'auto-scaling': () => autoScaling(limits),
    synkti: () => synktiScaler(limits),
    fixed: () => fixedSize(limits, peak),
  };
  const own = custom?.name === name ? name : base;
  const hint = ', each also with a target in percent, as in synkti-60';
  return { policy: policyNamed<ScalingPolicy>(own, known, custom, 'resize', hint), limits };
}

/** @param method the function that the user's policy must have */
function policyNamed<T>(
  name: string,
  known: Readonly<Record<string, () => T>>,
  custom: CustomPolicy | null,
  method: string,
  hint = '',
): T {
  if (custom?.name !== name) {
    const create = Object.hasOwn(known, name) ? known[name] : undefined;
    if (create !== undefined) return create();
    throw new SimInputError(`unknown policy ${name}. Known policies: ${Object.keys(known).join(', ')}${hint}`);
  }
  let policy: unknown;
  try {
    policy = custom.create();
  } catch (error) {
    throw new SimInputError(`policy ${name} threw an error: ${firstLine(error)}`);
  }
  if (typeof policy === 'object' && policy !== null && typeof Reflect.get(policy, method) === 'function') {
    // Messages contain its name, so it needs one.
    if (typeof Reflect.get(policy, 'name') !== 'string') Reflect.set(policy, 'name', name);
    return policy as T;
  }
  throw new SimInputError(`policy ${name} has no function "${method}", which this workload requires`);
}

/**
 * Loads a policy from a user's file. Its default export must be a policy, or a function that creates one. Node 22.18 and newer
 * read TypeScript files directly. For older versions, this function removes the types, and the file cannot import other files.
 */
export async function loadPolicy(file: string | null): Promise<CustomPolicy | null> {
  if (file === null) return null;
  const path = resolve(file);
  let loaded: unknown;
  try {
    loaded = await import(importable(path));
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException)?.code === 'ENOENT';
    throw new SimInputError(`--policy ${file}: ${isMissing ? 'the file does not exist' : firstLine(error)}`);
  }
  const made: unknown = typeof loaded === 'object' && loaded !== null ? Reflect.get(loaded, 'default') : undefined;
  if (made === undefined) {
    throw new SimInputError(`--policy ${file}: no default export. Export a policy, or a function that returns one`);
  }
  const create = typeof made === 'function' ? (made as () => unknown) : (): unknown => made;
  return { name: nameOf(create, file), create };
}

function importable(path: string): string {
  const source = decodeText(readFileSync(path), NO_PART);
  if (!source.ok) throw new Error(source.error);
  return pathToFileURL(path).href;
}

function nameOf(create: () => unknown, file: string): string {
  let policy: unknown;
  try {
    policy = create();
  } catch (error) {
    throw new SimInputError(`--policy ${file}: its function threw an error: ${firstLine(error)}`);
  }
  const given: unknown = typeof policy === 'object' && policy !== null ? Reflect.get(policy, 'name') : undefined;
  const name = typeof given === 'string' && given !== '' ? given : basename(file, extname(file));
  if (!/^[\w.-]{1,40}$/.test(name)) {
    throw new SimInputError(
      `--policy ${file}: its name must be letters, digits, dots and hyphens, got ${name.slice(0, 60)}`,
    );
  }
  return name;
}
