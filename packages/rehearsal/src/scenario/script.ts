/** Reads the actions of a scenario from flags such as `--kill 2@10s`. */
import { UserError } from '@synkti/core/text/user-error';
import { durationMs, showDuration } from '@synkti/core/text/values';
import { type Flags, MAX_NODES, optionOf } from '../flags.ts';
import type { Location } from '../pools.ts';
import { type Action, inOrder, type PlannedAction, type PoolFilter } from './plan.ts';

interface ScriptContext extends Pick<Location, 'zones' | 'pools'> {
  readonly nodes: number;
  readonly announced: boolean;
}

/** The parts of a value such as `2@10s+12s`, and how to read its first part. */
interface ScriptValue {
  readonly what: string;
  readonly lastsMs: number;
  readonly announced: boolean;
  readonly slots: (text?: string) => number[];
  readonly zone: () => string;
  readonly pool: () => PoolFilter;
  readonly fail: (problem: string) => UserError;
}

/** Latest time of a scripted action. Traces allow longer runs. */
const LATEST_ACTION_MS = 3_600_000;
/** Time between the failure of an agent and the interruption notice. */
export const HUNG_BEFORE_MS = 2_000;
/** Slot of the node that EC2 interrupts after all agents have failed. */
const TAKEN_SLOT = 0;

type ScriptFlag = (typeof ORDER)[number];
const ORDER = [
  ...(['kill', 'interrupt', 'rebalance', 'reclaimZone', 'partition', 'pause', 'noCapacity'] as const),
  ...(['killAgent', 'killAllAgents', 'race', 'update', 'scale', 'delete'] as const),
];

/**
 * Each flag has an example and the actions that follow from a value, with their delay. Values have the form of the example:
 * a length after `+`, and nothing before `@` if the action has no subject.
 */
const ACTIONS: Readonly<
  Record<
    ScriptFlag,
    readonly [example: string, actions: (value: ScriptValue) => readonly (readonly [Action, number?])[]]
  >
> = {
  kill: ['2@10s', ({ slots }) => [[{ type: 'kill', slots: slots() }]]],
  interrupt: ['3@15s', ({ slots, announced }) => [[{ type: 'interrupt', slots: slots(), announced }]]],
  rebalance: ['1@5s', ({ slots }) => [[{ type: 'rebalance', slots: slots() }]]],
  reclaimZone: ['b@20s', ({ zone, announced }) => [[{ type: 'reclaim-zone', zone: zone(), announced }]]],
  partition: ['0,1|2,3,4,5@10s+15s', (value) => [[partitionOf(value)], [{ type: 'heal' }, value.lastsMs]]],
  pause: ['2@10s+12s', ({ slots, lastsMs }) => [[{ type: 'pause', slots: slots(), lastsMs }]]],
  noCapacity: [
    'spot@10s+20s',
    ({ what: name, pool, lastsMs }) => [
      [{ type: 'shortage', pool: pool(), name, nodes: 0 }],
      [{ type: 'shortage', pool: pool(), name, nodes: null }, lastsMs],
    ],
  ],
  killAgent: [
    '2@10s',
    ({ slots, announced }) => [
      [{ type: 'kill-agent', slots: slots() }],
      [{ type: 'interrupt', slots: slots(), announced }, HUNG_BEFORE_MS],
    ],
  ],
  killAllAgents: [
    '@10s',
    ({ announced }) => [
      [{ type: 'kill-agent', slots: 'all' }],
      [{ type: 'interrupt', slots: [TAKEN_SLOT], announced }, HUNG_BEFORE_MS],
    ],
  ],
  race: ['1@5s', ({ slots }) => [[{ type: 'race', slots: slots() }]]],
  update: ['@10s', () => [[{ type: 'update' }]]],
  scale: ['9@10s', (value) => [[{ type: 'scale', nodes: sizeIn(value) }]]],
  delete: ['@20s', () => [[{ type: 'delete' }]]],
};

/** @throws UserError with the flag and its value */
export function readScript(flags: Flags, context: ScriptContext): PlannedAction[] {
  if ((flags.delete ?? []).length > 1) throw new UserError('Cannot use --delete more than once.');
  // Include the slots that --scale adds.
  const sizes = (flags.scale ?? []).map((text) => Number(/^\d{1,3}/.exec(text)?.[0] ?? 0));
  const nodes = Math.max(context.nodes, ...sizes);
  return inOrder(
    ORDER.flatMap((name) =>
      // Without a time, pools have no capacity from the start.
      (flags[name] ?? [])
        .filter((text) => name !== 'noCapacity' || text.includes('@'))
        .flatMap((text) => actionsOf(name, text, { ...context, nodes })),
    ),
  );
}

function actionsOf(name: ScriptFlag, text: string, context: ScriptContext): PlannedAction[] {
  const [example, actions] = ACTIONS[name];
  const flag = optionOf(name);
  const fail = (problem: string): UserError => new UserError(`Invalid ${flag} "${text}"${problem}`);
  const match = /^([^@]*)@([^@+]+)(?:\+([^@+]+))?$/.exec(text.trim());
  const [, what = '', at = '', lasts] = match ?? [];
  const atMs = durationMs(at);
  const lastsMs = lasts === undefined ? 0 : durationMs(lasts);
  const isForm = (what === '') === example.startsWith('@') && (lastsMs !== 0) === example.includes('+');
  if (atMs === null || lastsMs === null || !isForm) {
    throw fail(`. Use this form: ${flag} ${example.includes('|') ? `'${example}'` : example}.`);
  }
  if (atMs + lastsMs > LATEST_ACTION_MS) throw fail(`: the latest time is ${showDuration(LATEST_ACTION_MS)}.`);
  return actions({
    what,
    lastsMs,
    announced: context.announced,
    slots: (list = what) => readSlots(list, context.nodes, fail),
    zone: () => readZone(what, flag, context.zones),
    pool: () => readPool(what, context),
    fail,
  }).map(([act, afterMs = 0]) => ({ atMs: atMs + afterMs, act }));
}

function partitionOf({ what, slots, fail }: ScriptValue): Action {
  const sides = what.split('|');
  if (sides.length < 2 || sides.length > 8) {
    throw fail(`. Separate 2 to 8 groups of slots with |, for example ${ACTIONS.partition[0]}.`);
  }
  const groups = sides.map(slots);
  const all = groups.flat();
  const twice = all.find((slot, i) => all.indexOf(slot) !== i);
  if (twice !== undefined) throw fail(`: slot ${twice} is in two groups.`);
  return { type: 'partition', groups };
}

function sizeIn({ what, fail }: ScriptValue): number {
  const nodes = /^\d{1,3}$/.test(what) ? Number(what) : 0;
  if (nodes >= 1 && nodes <= MAX_NODES) return nodes;
  throw fail(`. Use 1 to ${MAX_NODES} nodes and a time, for example --scale 9@10s.`);
}

function readSlots(text: string, nodes: number, fail: ScriptValue['fail']): number[] {
  const slots = text.split(',').map((part) => {
    const slot = /^\d{1,6}$/.test(part.trim()) ? Number(part) : Number.NaN;
    if (slot < nodes) return slot;
    throw fail(`: "${part}" is not a slot. Use numbers from 0 to ${nodes - 1}.`);
  });
  return [...new Set(slots)];
}

/** Finds a zone by its name or its last letter. @throws UserError */
function readZone(text: string, option: string, zones: readonly string[]): string {
  const zone = zones.find((name) => name === text || (text.length === 1 && name.endsWith(text)));
  if (zone !== undefined) return zone;
  throw new UserError(`${option} names the zone "${text}", but the cluster has only ${zones.join(', ')}.`);
}

/** Reads `b`, `us-east-1b`, `m7g.large`, `m7g.large/us-east-1b`, or `spot`. @throws UserError */
export function readPool(text: string, { zones, pools }: Pick<Location, 'zones' | 'pools'>): PoolFilter {
  if (text === 'spot') return { capacityType: 'spot' };
  const types = [...new Set(pools.map((pool) => pool.instanceType))];
  const [first = '', second] = text.split('/');
  if (types.includes(first)) {
    const zone = second === undefined ? {} : { zone: readZone(second, '--no-capacity', zones) };
    return { instanceType: first, capacityType: 'spot', ...zone };
  }
  const zone = zones.find((name) => name === text || (text.length === 1 && name.endsWith(text)));
  if (zone !== undefined) return { zone, capacityType: 'spot' };
  if (types.some((type) => type.endsWith(`.${text}`))) return { size: text };
  throw new UserError(
    `Invalid --no-capacity "${text}". Use a type (${types.join(', ')}), a zone (${zones.join(', ')}), type/zone, spot, or the size of one of the types.`,
  );
}
