import type { Context } from '@synkti/core/time';
import type { Principal } from '../wire/service.ts';
import { refuseVolumeKey } from './model/life.ts';
import type { Ec2Model, InstanceVolume } from './model/types.ts';

/** The context of the EC2 actions. */
export interface Ec2Host {
  readonly model: Ec2Model;
  /** Time and randomness for a call. */
  context(): Context;
  /** Returns true when the caller's policies allow the creation of a service-linked role. */
  canCreateRole(principal: Principal, service: string): boolean;
  /** Returns true when the caller may use the volume's key. Absent: it may use all keys. */
  canEncrypt?(principal: Principal, volume: InstanceVolume): boolean;
  /** The output of an instance's machine on its console. Absent: instances have no machines. */
  consoleOf?(instanceId: string): string;
  /** Called when a fleet has launched no instance. */
  launchFailed?(code: string, message: string): void;
  /** Called after every call that may have changed the model, to process its transitions. */
  changed(): void;
}

/** EC2 accepts a launch before it creates the volumes, and terminates the instances whose key it then cannot use. */
export function encryptVolumes(host: Ec2Host, by: Principal, instanceIds: readonly string[]): void {
  for (const id of instanceIds) {
    const { volumes = [], state } = host.model.instances.get(id)?.record ?? {};
    if (state === 'pending' && volumes.some((volume) => host.canEncrypt?.(by, volume) === false)) {
      refuseVolumeKey(host.model, id, host.context());
    }
  }
}
