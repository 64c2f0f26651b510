import { type MonoMs, monoMs, type WallMs, wallMs } from '@synkti/core/time';

/** The time of the emulator. */
export interface CloudClock {
  now(): MonoMs;
  wall(): WallMs;
}

export const SYSTEM_CLOCK: CloudClock = {
  now: () => monoMs(performance.now()),
  wall: () => wallMs(Date.now()),
};
