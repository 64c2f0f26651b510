import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TimelineEvent } from '@synkti/client/checks';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import { SABOTAGES } from './sabotages.ts';

const PACKAGES = join(import.meta.dirname, '../../..');

/** Reads the IDs from the tables that the source passes to `checksOf`, so that it also finds a check that no run shows. */
function idsInSource(): string[] {
  const source = ['rehearsal/src', 'client/src/checks']
    .flatMap((folder) =>
      readdirSync(join(PACKAGES, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(PACKAGES, folder, name),
      ),
    )
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n');
  return [...source.matchAll(/\bchecksOf(?:<\w+>)?\(\s*(\S+?)[,\s]/g)].flatMap(([, table]) => {
    const [, body] = new RegExp(`const ${table} = \\{(.*?)\\} as const`, 's').exec(source) ?? [];
    if (body === undefined) throw new Error(`Pass checksOf a constant table, and not ${table}`);
    return [...body.matchAll(/^\s*'?([\w-]+)'?:/gm)].map(([, id = '']) => id);
  });
}

const checkOf = (timeline: RehearsalTimeline, id: string) =>
  evaluateRehearsal(timeline).checks.find((check) => check.id === id);

/** Returns the same run in a cluster from which a scale-in has removed slot 1. */
function withGap(timeline: RehearsalTimeline): RehearsalTimeline {
  const events = timeline.events.map((event): TimelineEvent => {
    if (event.type !== 'launched' || event.node.slotLaunch === null) return event;
    const { slot } = event.node.slotLaunch;
    return {
      ...event,
      node: { ...event.node, slotLaunch: { ...event.node.slotLaunch, slot: slot === 0 ? 0 : slot + 1 } },
    };
  });
  return { ...timeline, events, removedSlots: [1] };
}

it('has a sabotage for each check', () => {
  const shown = Object.values(SABOTAGES).flatMap(([, run]) => evaluateRehearsal(run(true)).checks.map(({ id }) => id));
  expect(Object.keys(SABOTAGES).sort()).toEqual([...new Set([...idsInSource(), ...shown])].sort());
  expect(idsInSource()).toEqual(expect.arrayContaining(shown));
});

describe.each([
  ['slots without a gap', (timeline: RehearsalTimeline) => timeline],
  ['a gap between the slots', withGap],
])('with %s', (_, arranged) => {
  it.each(Object.entries(SABOTAGES).map(([id, row]) => [id, ...row] as const))(
    '%s fails if %s',
    (id, __, run, reason) => {
      // A report lists the check of the invariants only if it fails.
      expect(checkOf(arranged(run(false)), id)?.state).toBe(id === 'invariants-hold' ? undefined : 'pass');
      const sabotaged = arranged(run(true));
      expect(checkOf(sabotaged, id)?.because.join('\n')).toContain(reason);
      expect(checkOf(sabotaged, id)?.state).toBe('fail');
      expect(evaluateRehearsal(sabotaged).passed).toBe(false);
    },
  );
});

it('does not say that a deployment replaces all nodes if one has stayed', () => {
  const replaced = SABOTAGES['app-upgraded']?.[1](false) as RehearsalTimeline;
  expect(checkOf(replaced, 'app-upgraded')?.text).toMatch(/replaces all nodes/);
  const isSecondReplacement = (event: RehearsalTimeline['events'][number]): boolean =>
    event.type === 'launched' && event.atMs > 0 && event.node.slotLaunch?.slot === 1;
  const events = replaced.events.filter((event) => !isSecondReplacement(event) && event.type !== 'ended');
  const timeline = { ...replaced, events };
  expect(checkOf(timeline, 'app-upgraded')?.text).toBe(
    'The current app is deployed, and keeps 1 node that it does not outdate',
  );
});
