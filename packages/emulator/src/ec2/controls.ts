import type { Instances } from '../instances.ts';
import type { InstanceView, Run } from '../run.ts';
import { trim } from '../trim.ts';
import { AwsError } from '../wire/error.ts';
import { rangesOverlap } from './model/cidr.ts';
import { age, fail, type Interrupt, interrupt, recommendRebalance, scheduleMaintenance } from './model/life.ts';
import { addPool, type PoolFilter, setCapacity, setSpotPrice } from './model/pools.ts';
import { newId } from './model/state.ts';
import type { AccountSettings, Ec2Model, MaintenanceEvent, PoolOptions, Subnet, Tags } from './model/types.ts';

/** Time until EC2 detects a machine that failed without notice, in ms. */
const SEEN_AFTER_MS = 3_000;
const MAX_LEFTOVERS = 1_000;

export type Ec2Controls = ReturnType<typeof ec2Controls>;

/** Actions that simulate events inside EC2. */
export function ec2Controls({ model, faults, clock, context, noticeMs: usualMs }: Run, instances: Instances) {
  const zoneNames = model.options.zones.map(({ name }) => name);
  return {
    /** All instances that EC2 still reports, in order of launch. */
    instances: (): InstanceView[] => [...model.instances.values()].map(({ record }) => instances.viewOf(record)),
    /** Interrupts a spot instance, by default after the emulator's `noticeMs`, subject to fault injection. @throws AwsError */
    interrupt: (instanceId: string, how: Partial<Interrupt> = {}): void => {
      const notice = faults.notice(how.noticeMs ?? usualMs, how.announce ?? 'both');
      interrupt(model, instanceId, { ...how, ...notice }, context());
      instances.changed();
    },
    /** @throws AwsError */
    recommendRebalance: (instanceId: string): void => {
      recommendRebalance(model, instanceId, context());
      instances.changed();
    },
    /** Schedules the retirement of the instance's host in `inMs`. @throws AwsError */
    scheduleMaintenance: (instanceId: string, inMs: number): MaintenanceEvent => {
      const atMs = clock.wall() + inMs;
      const time = { NotBefore: new Date(atMs), NotAfter: new Date(atMs + 3_600_000) };
      const event = scheduleMaintenance(model, instanceId, { Code: 'instance-retirement', ...time }, context());
      instances.changed();
      return event;
    },
    /** Moves the launch time of an instance back, for behavior that depends on its age. @throws AwsError */
    age: (instanceId: string, byMs: number): void => age(model, instanceId, byMs, context()),
    /**
     * Fails an instance without notice: disconnects it and kills its processes. EC2 detects the failure after
     * `seenAfterMs` (default 3,000) and terminates the instance. If it is null, EC2 reports the instance as running with
     * failing status checks. @throws AwsError
     */
    fail: (
      instanceId: string,
      { seenAfterMs = SEEN_AFTER_MS }: { readonly seenAfterMs?: number | null } = {},
    ): void => {
      fail(model, instanceId, seenAfterMs, context());
      instances.changed();
    },
    /** Creates a resource that a terminated instance left behind. Deletes the oldest ones first. Returns its ID. */
    createOrphans: (kind: 'volume' | 'network-interface', tags: Tags): string => {
      const { rng, wallMs } = context();
      const id = newId(kind === 'volume' ? 'vol' : 'eni', rng);
      model.leftovers.set(id, { id, kind, zone: zoneNames[0] ?? '', createTimeMs: wallMs, tags });
      trim(model.leftovers, MAX_LEFTOVERS);
      return id;
    },
    /** Returns the number of matching pools. */
    setCapacity: (where: PoolFilter, capacity: number | null, code?: string): number =>
      setCapacity(model, where, capacity, code),
    /** @throws AwsError */
    setSpotPrice: (instanceType: string, zone: string, pricePerHourUsd: number): void =>
      setSpotPrice(model, instanceType, zone, pricePerHourUsd, context()),
    /** Locks the account against launches, or unlocks it with null. */
    setLock: (lock: Ec2Model['lock']): void => void Object.assign(model, { lock }),
    /** Changes what EC2 and Service Quotas report about the account. */
    changeSettings: (settings: Partial<AccountSettings>): void => void Object.assign(model.settings, settings),
    /** Takes a family of instance types, such as `c6i`, out of the Region. */
    removeFamily: (family: string): void => void model.lackingFamilies.add(family),
    /** Names of the zones. */
    zones: (): string[] => [...zoneNames],
    /** Adds a subnet to a zone, for launches. Returns false when it exists. @throws AwsError */
    addSubnet: (subnetId: string, zone: string, place: Pick<Subnet, 'vpcId' | 'cidr' | 'stackName'> = {}): boolean => {
      if (!zoneNames.includes(zone)) throw new AwsError('InvalidParameterValue', `The emulator has no zone ${zone}.`);
      if (model.subnets.some((one) => one.subnetId === subnetId)) return false;
      if (
        model.subnets.some(({ vpcId, cidr }) => vpcId === place.vpcId && rangesOverlap(cidr ?? '', place.cidr ?? ''))
      ) {
        throw new AwsError('InvalidSubnet.Conflict', `The CIDR '${place.cidr}' conflicts with another subnet`);
      }
      model.subnets.push({ name: zone, subnetId, ...place });
      return true;
    },
    /** Does nothing when the subnet does not exist. */
    removeSubnet: (subnetId: string): void => {
      const at = model.subnets.findIndex((one) => one.subnetId === subnetId);
      if (at >= 0) model.subnets.splice(at, 1);
    },
    /** Changes the greatest age of the data that Describe calls return. */
    setDescribeLag: (describeLagMs: number): void => void Object.assign(model.options, { describeLagMs }),
    /** Adds a capacity pool. Returns false when it exists. */
    addPool: (pool: PoolOptions): boolean => addPool(model, pool, context()),
  };
}
