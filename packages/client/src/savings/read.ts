/** Reads the data for `savings`: reports, launch records, EC2, prices, and lost work of tasks. */

import { queueStore } from '@synkti/aws/tasks/store';
import { type SlotGeneration, slotLabel } from '@synkti/core/cloud/slot-generation';
import type { Spec } from '@synkti/core/spec/spec';
import type { Session } from '../account/session.ts';
import { newestOf, readAttempts, readBodies, readLaunches } from '../incidents/read.ts';
import type { Unseen } from '../view/answers.ts';
import { type PricePoint, readSpotHistory } from '../view/prices.ts';
import { optional, readNodes, readReports } from '../view/read.ts';
import { readPriceList } from './price-list.ts';
import { livesOf, lostWorkOf, type Savings, savingsOf } from './savings.ts';

export interface Saved extends Savings {
  readonly fromMs: number;
  readonly toMs: number;
  /** Number of nodes in the sums. */
  readonly nodes: number;
  readonly withoutStart: readonly string[];
  readonly withoutEnd: readonly string[];
  readonly unreadable: readonly string[];
  /** Task executions on nodes that failed without notice. Only part of their repeated work is known. */
  readonly lostSilently: number;
  /** Number of the oldest reports that exceed {@link MAX_READS} and are not included. */
  readonly leftOut: number;
  readonly unseen: readonly Unseen[];
}

export interface Wanted {
  readonly fromMs: number;
  /** In USD per hour for each instance type, from the user. Other prices come from the AWS Price List. */
  readonly onDemand: ReadonlyMap<string, number>;
}

/** Maximum number of reports and of launch records. */
export const MAX_READS = 5_000;
/** A node writes its report some time before it terminates. */
const SLACK_MS = 3_600_000;

export async function readSavings(session: Session, spec: Spec, { fromMs, onDemand }: Wanted): Promise<Saved> {
  const unseen: Unseen[] = [];
  const orElse = optional(session, unseen);
  const [nodes, heads, launched, attempts] = await Promise.all([
    readNodes(session, spec),
    orElse('incident reports', readReports(session, spec.bucket, unseen), []),
    orElse('launch records', listLaunched(session, spec.bucket), []),
    orElse('repeated work of tasks', readAttempts(session, spec), []),
  ]);
  const fresh = newestOf(heads).filter(({ writtenMs }) => writtenMs >= fromMs - SLACK_MS);
  const { redone, silent } = lostWorkOf(attempts);
  const { reports, unreadable } = await readBodies(session, spec, fresh.slice(0, MAX_READS));
  // EC2 has all data of the nodes that it still shows.
  const shown = new Set(nodes.map(({ instanceId }) => instanceId));
  const slotsShown = new Set(nodes.flatMap(({ slotLaunch }) => (slotLaunch === null ? [] : slotLabel(slotLaunch))));
  const slotsReported = new Set(reports.flatMap((one) => (shown.has(one.instanceId) ? [] : slotLabel(one.slotLaunch))));
  const asked = launched
    .filter(({ slotGeneration, writtenMs }) => {
      const name = slotLabel(slotGeneration);
      return slotsReported.has(name) || (writtenMs >= fromMs && !slotsShown.has(name));
    })
    .slice(0, MAX_READS)
    .map(({ slotGeneration }) => slotGeneration);
  const launches = await orElse('launch records', readLaunches(session, spec.bucket, asked), new Map());
  const nowMs = Date.now();
  const { lives, withoutStart, withoutEnd } = livesOf({ nowMs, nodes, reports, launches });
  const counted = lives.filter(({ endMs }) => (endMs ?? nowMs) > fromMs);
  const pools = [...counted, ...redone].map(({ node }) => node);
  const spot = await orElse<Map<string, PricePoint[]>>(
    'spot prices',
    readSpotHistory(session, pools, fromMs, nowMs),
    new Map(),
  );
  const types = [...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))];
  const used = pools.map(({ instanceType }) => instanceType);
  const prices = { spot, onDemand: await readOnDemand(session, [...used, ...types], onDemand, unseen) };
  const savings = savingsOf({ fromMs, nowMs, lives: counted, redone, prices, types });
  const leftOut = Math.max(0, fresh.length - MAX_READS);
  const lostSilently = silent.filter((atMs) => atMs >= fromMs).length;
  const rest = { nodes: counted.length, lostSilently, withoutStart, withoutEnd, unreadable, leftOut, unseen };
  return { fromMs, toMs: nowMs, ...savings, ...rest };
}

/** Uses the prices of the user first, then those of the AWS Price List. */
export async function readOnDemand(
  session: Session,
  types: readonly string[],
  given: ReadonlyMap<string, number>,
  unseen: Unseen[],
): Promise<ReadonlyMap<string, number>> {
  const missing = [...new Set(types)].filter((type) => !given.has(type));
  // A custom endpoint, such as a rehearsal, has no price list.
  if (missing.length === 0 || session.endpoint !== null) return given;
  const { config } = await session.client('ec2');
  const list = await readPriceList({ region: session.region, credentials: () => config.credentials() }, missing);
  if (list.problem !== null) unseen.push({ what: 'on-demand prices', why: `${list.problem}.` });
  return new Map([...given, ...list.prices]);
}

interface LaunchedHead {
  readonly slotGeneration: SlotGeneration;
  readonly writtenMs: number;
}

/** Returns the newest launch records first. */
async function listLaunched(session: Session, bucket: string): Promise<LaunchedHead[]> {
  const { entries } = await queueStore(await session.client('s3'), bucket).list('launches/');
  const heads = entries.flatMap(({ key, modifiedMs: writtenMs }): LaunchedHead[] => {
    const [, slot, generation] = /^launches\/(\d{1,6})\.(\d{1,9})\.json$/.exec(key) ?? [];
    return slot === undefined
      ? []
      : [{ slotGeneration: { slot: Number(slot), generation: Number(generation) }, writtenMs }];
  });
  return heads.sort(
    (a, b) => b.writtenMs - a.writtenMs || (slotLabel(a.slotGeneration) < slotLabel(b.slotGeneration) ? -1 : 1),
  );
}
