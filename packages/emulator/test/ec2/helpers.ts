import { describe } from '../../src/ec2/model/describe.ts';
import { createFleet } from '../../src/ec2/model/fleet.ts';
import { advance } from '../../src/ec2/model/life.ts';
import type { FleetRequest } from '../../src/ec2/model/types.ts';
import { AwsError } from '../../src/wire/error.ts';
import { fleetRequest, type World } from './world.ts';

export const launch = (at: World, token?: string, more: Partial<FleetRequest> = {}) =>
  createFleet(at.model, fleetRequest(at, token, more), at.ctx());

export const launchOne = (at: World, token?: string): string => launch(at, token).Instances[0]?.InstanceIds?.[0] ?? '';

export function codeOf(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof AwsError) return error.code;
    throw error;
  }
  return 'OK';
}

export const pass = (at: World, ms: number) => {
  at.now += ms;
  return advance(at.model, at.ctx());
};

export const states = (at: World) => describe(at.model, {}, at.ctx()).items.map(({ state }) => state);
