import type { Context } from '@synkti/core/time';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { describe as describeInstances } from '../../src/ec2/model/describe.ts';
import { terminate } from '../../src/ec2/model/life.ts';
import { createTags } from '../../src/ec2/model/tags.ts';
import { codeOf, launch, launchOne, pass, states } from './helpers.ts';
import { type World, world } from './world.ts';

/** Calls with the maximum lag, or without any. */
const lagging = (at: World, share: 0 | 1): Context => ({ ...at.ctx(), rng: { next: () => share } });

describe('Describe calls with lag', () => {
  test('show old tags and states, and no new instance', () => {
    const at = world({ describeLagMs: 5_000 });
    const states = (of: World) => describeInstances(of.model, {}, lagging(of, 1)).items.map(({ state }) => state);
    const id = launchOne(at);
    const see = () => describeInstances(at.model, { InstanceIds: [id] }, lagging(at, 1)).items[0];
    expect(codeOf(see)).toBe('InvalidInstanceID.NotFound');
    expect(states(at)).toEqual([]);
    pass(at, 5_000);
    expect(see()?.state).toBe('pending');
    pass(at, 20_000);
    createTags(at.model, [id], { color: 'red' }, at.ctx());
    terminate(at.model, [id], at.ctx());
    pass(at, 4_999);
    expect(see()).toMatchObject({ state: 'running', tags: expect.not.objectContaining({ color: 'red' }) });
    pass(at, 1);
    expect(see()).toMatchObject({ state: 'shutting-down', tags: { color: 'red' } });
  });

  test('do not find a new instance to terminate or tag, and have a random lag', () => {
    const at = world({ describeLagMs: 60_000 });
    const id = launchOne(at);
    pass(at, 30_000);
    expect(codeOf(() => createTags(at.model, [id], { a: '' }, lagging(at, 1)))).toBe('InvalidInstanceID.NotFound');
    expect(codeOf(() => terminate(at.model, [id], lagging(at, 1)))).toBe('InvalidInstanceID.NotFound');
    expect(at.model.instances.get(id)?.record.state).toBe('running');
    expect(new Set(Array.from({ length: 50 }, () => states(at).length))).toEqual(new Set([0, 1]));
    expect(codeOf(() => terminate(at.model, [id], lagging(at, 0)))).toBe('OK');
  });

  test('show the exact state of an earlier time', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(12_000), { minLength: 1, maxLength: 15 }), fc.nat(20_000), (waits, lag) => {
        const act = (at: World, i: number): void => {
          const [first] = at.model.instances.keys();
          if (i % 3 === 0) launch(at, `t${i}`);
          else if (first !== undefined && i % 3 === 1)
            createTags(at.model, [first], { step: String(i) }, lagging(at, 0));
          else if (first !== undefined) terminate(at.model, [first], lagging(at, 0));
        };
        let now = 0;
        const times = waits.map((wait) => (now += wait + 1));
        const prompt = world();
        const truth = times.map((time, i) => {
          pass(prompt, time - prompt.now);
          act(prompt, i);
          return states(prompt);
        });
        const late = world({ describeLagMs: lag });
        const timeline = times.flatMap((time, i) => [
          { time, i, check: false },
          { time: time + lag, i, check: true },
        ]);
        timeline.sort((a, b) => a.time - b.time || Number(a.check) - Number(b.check));
        for (const { time, i, check } of timeline) {
          pass(late, time - late.now);
          if (!check) act(late, i);
          else
            expect(describeInstances(late.model, {}, lagging(late, 1)).items.map(({ state }) => state)).toEqual(
              truth[i],
            );
        }
      }),
      { numRuns: 100 },
    );
  });
});

describe('Describe calls', () => {
  test('match all filters, each with one of its values, with wildcards', () => {
    const at = world();
    const tagged = (tags: object) => ({
      TagSpecifications: [
        { ResourceType: 'instance' as const, Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })) },
      ],
    });
    launch(at, 'a', tagged({ slot: '1', team: 'red*' }));
    launch(at, 'b', tagged({ slot: '2' }));
    const find = (...filters: [string, ...string[]][]) =>
      describeInstances(
        at.model,
        { Filters: filters.map(([Name, ...Values]) => ({ Name, Values })) },
        at.ctx(),
      ).items.map(({ tags }) => tags.slot);
    expect(find(['tag:slot', '1', '2'])).toEqual(['1', '2']);
    expect(find(['tag:slot', '*'], ['tag-key', 'te?m'])).toEqual(['1']);
    expect(find(['tag:team', 'red\\*'])).toEqual(['1']);
    expect(find(['tag:team', 'red'])).toEqual([]);
    expect(find(['instance-lifecycle', 'spot'], ['instance-state-name', 'pending', 'running'])).toHaveLength(2);
    expect(find(['private-ip-address', '127.64.1.2'])).toEqual(['2']);
    expect(codeOf(() => find(['architecture', 'x86_64']))).toBe('NotSupportedByEmulator');
    expect(codeOf(() => find(['tag:slot']))).toBe('InvalidParameterValue');
  });

  test('reject tag keys in the metadata that are invalid in a path', () => {
    const at = world();
    const id = launchOne(at);
    expect(codeOf(() => createTags(at.model, [id], { 'a/b': '' }, at.ctx()))).toBe('InvalidParameterValue');
    expect(codeOf(() => createTags(at.model, [id], { 'aws:x': '' }, at.ctx()))).toBe('InvalidParameterValue');
    const many = Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`k${i}`, '']));
    expect(codeOf(() => createTags(at.model, [id], many, at.ctx()))).toBe('TagLimitExceeded');
    expect(codeOf(() => createTags(at.model, [id, 'lt-0'], { a: '' }, at.ctx()))).toBe(
      'InvalidLaunchTemplateId.NotFound',
    );
  });
});
