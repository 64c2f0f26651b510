import { UserError } from '@synkti/core/text/user-error';
import type { FaultInput } from '@synkti/emulator';
import { type Flags, readFlag } from '../flags.ts';
import type { Location } from '../pools.ts';
import { readPool } from './script.ts';

/** Reads the flags for fault injection. @throws UserError */
export function readFaults(flags: Flags, location: Location, usualLagMs: number): FaultInput {
  const perSecond = readFlag(flags, 'throttle');
  const lossRate = readFlag(flags, 'packetLoss');
  const lostEvents = readFlag(flags, 'loseEvents');
  const rate = readFlag(flags, 'loseReplies');
  const burstRate = readFlag(flags, 'imdsErrors');
  const always = (flags.noCapacity ?? []).filter((text) => !text.includes('@'));
  const twice = flags.doubleEvents === true;
  return {
    ...(perSecond === undefined ? {} : { throttles: [{ burst: Math.max(1, Math.ceil(perSecond)), perSecond }] }),
    describeLagMs: readFlag(flags, 'describeLag') ?? usualLagMs,
    ...(lossRate === undefined ? {} : { network: { lossRate } }),
    ...(lostEvents === undefined && !twice
      ? {}
      : { events: { lossRate: lostEvents ?? 0, duplicateRate: twice ? 1 : 0 } }),
    ...(rate === undefined ? {} : { lostReplies: [{ rate }] }),
    ...(flags.uploadRate === undefined ? {} : { uploads: { bytesPerSecond: readRate(flags.uploadRate) } }),
    ...(burstRate === undefined ? {} : { imds: { burstRate, burstMs: 1_000 } }),
    ...(flags.newAccount === true && { isNewAccount: true }),
    ...(always.length === 0 ? {} : { shortages: always.map((text) => readPool(text, location)) }),
  };
}

/** Reads `64KiB` or `10MiB` per second. */
function readRate(text: string): number {
  const found = /^(\d{1,6})(KiB|MiB|GiB)(?:\/s)?$/.exec(text);
  const unit = { KiB: 1_024, MiB: 1_024 ** 2, GiB: 1_024 ** 3 }[found?.[2] ?? ''] ?? Number.NaN;
  const rate = Number(found?.[1]) * unit;
  if (rate >= 1_024) return rate;
  throw new UserError(`Invalid --upload-rate "${text}". Use a size per second, for example 64KiB or 10MiB.`);
}
