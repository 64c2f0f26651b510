import { incidentsOf, stories, type TimelineEvent } from '@synkti/client/checks';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import { leastServing } from '../../src/stack/checks.ts';
import { neverHealthy } from '../../src/stack/deploy.ts';
import { briefStackText, permissionsText, stackText } from '../../src/stack/report.ts';
import { CALM, goodEvents, node, timelineOf } from '../story.ts';
import { change, GOOD, stackTimeline } from './facts.ts';

function check(timeline: RehearsalTimeline, id: string) {
  const found = evaluateRehearsal(timeline).checks.find((one) => one.id === id);
  if (found === undefined) throw new Error(`no check ${id}`);
  return found;
}

const state = (timeline: RehearsalTimeline, id: string): string => check(timeline, id).state;

describe('stack checks', () => {
  it('pass for a good run, and apply only to stacks', () => {
    const report = evaluateRehearsal(stackTimeline(goodEvents()));
    expect(report.passed).toBe(true);
    expect(state(stackTimeline(goodEvents()), 'calls-allowed')).toBe('pass');
    expect(state(stackTimeline(goodEvents()), 'stack-deleted')).toBe('pass');
    for (const id of ['fallback-acts', 'update-rolled', 'size-followed', 'capacity-bridged'] as const) {
      expect(state(stackTimeline(goodEvents()), id)).toBe('skip');
    }
    const plain = evaluateRehearsal(timelineOf(goodEvents())).checks.map(({ id }) => id);
    expect(plain).not.toContain('calls-allowed');
  });

  it('report a denied call', () => {
    const denial = {
      role: 'NodeRole',
      action: 'ec2:CreateFleet',
      resource: '*',
      needed: '{"Effect":"Allow"}',
      why: 'No statement allows it.',
      count: 3,
    };
    const { state: its, because } = check(stackTimeline(goodEvents(), { denials: [denial] }), 'calls-allowed');
    expect(its).toBe('fail');
    expect(because[0]).toContain(
      'NodeRole has no permission for ec2:CreateFleet on *. No statement allows it. Missing: {"Effect"',
    );
    const denials = [{ ...denial, isRolledBack: true as const }];
    expect(state(stackTimeline(goodEvents(), { denials }), 'calls-allowed')).toBe('pass');
  });

  it('report resources that remain after a deletion', () => {
    expect(state(stackTimeline(goodEvents(), { left: ['queue web'] }), 'stack-deleted')).toBe('fail');
    expect(state(stackTimeline(goodEvents(), { left: null }), 'stack-deleted')).toBe('skip');
    const kept = check(stackTimeline(goodEvents(), { kept: ['Bucket'] }), 'stack-deleted');
    expect(kept).toMatchObject({ state: 'pass', text: 'Deletion of the stack leaves only what the app retains' });
    expect(kept.figure).toContain('Bucket');
  });

  it('leave routine differences from AWS out of the short report, but no others', () => {
    const notes = [
      { logicalId: null, text: 'Gossip uses the preset local.', kind: 'routine' },
      { logicalId: null, text: 'The boot commands do not run.' },
    ] as const;
    expect(briefStackText({ ...GOOD, stubs: [], notes })).toBe('Unlike on AWS: The boot commands do not run.');
  });

  it('list used and unused permissions of each role', () => {
    const stubs = [
      { logicalId: 'Table', type: 'AWS::DynamoDB::Table', reason: '' },
      { logicalId: 'Hook', type: 'Custom::Hook', reason: 'Cannot find x\n  at y' },
    ];
    const replaced = stackText({ ...GOOD, stubs, imagesNotRun: ['nginx'] });
    expect(replaced).toContain('Your image was not run: a stub replaced nginx.');
    expect(replaced).toContain('  - Table (AWS::DynamoDB::Table)\n  - Hook (Custom::Hook): Cannot find x\n');
    const text = `${stackText(GOOD)}\n${permissionsText(GOOD)}`;
    for (const part of ['Stack Web', 'NodeRole', 'ec2:CreateFleet 2', 'not used: s3:PutObject', 'Topics']) {
      expect(text).toContain(part);
    }
  });
});

describe('node with a failed agent', () => {
  const hung: TimelineEvent = { atMs: 8_000, type: 'agent-dead', instanceId: 'i-a' };
  const helped = (askedMs: number): TimelineEvent[] => [
    ...goodEvents().filter(({ type, atMs }) => atMs <= 10_000 && type !== 'drain-report'),
    hung,
    { atMs: askedMs, type: 'target', instanceId: 'i-a', state: 'draining' },
    { atMs: askedMs, type: 'launched', node: node('i-c', 0, 2) },
    { atMs: askedMs + 5_000, type: 'target', instanceId: 'i-c', state: 'healthy' },
    { atMs: 30_000, type: 'ending', instanceId: 'i-a' },
    { atMs: 31_000, type: 'ended', instanceId: 'i-a' },
  ];

  it('passes when the functions replace it in time', () => {
    const report = evaluateRehearsal(stackTimeline(helped(14_000)));
    expect(report.checks.filter((one) => one.state === 'fail')).toEqual([]);
    expect(state(stackTimeline(helped(14_000)), 'fallback-acts')).toBe('pass');
    expect(state(stackTimeline(helped(14_000)), 'acts-at-once')).toBe('skip');
  });

  it('fails when the replacement is missing or late', () => {
    expect(state(stackTimeline(helped(25_000)), 'fallback-acts')).toBe('fail');
    const nobody = helped(14_000).filter((e) => !(e.type === 'launched' && e.node.instanceId === 'i-c'));
    expect(state(stackTimeline(nobody), 'fallback-acts')).toBe('fail');
    expect(state(stackTimeline(nobody), 'slots-refilled')).toBe('fail');
  });

  it('accepts failed requests only if the events were lost too', () => {
    const failures = [{ startedMs: 30_100, endedMs: 30_200, reason: '502' }];
    const traffic = { ...CALM, failed: 1, failures };
    const events = helped(33_000).map(
      (e): TimelineEvent => (e.type === 'target' && e.state === 'draining' ? { ...e, state: 'unhealthy' } : e),
    );
    expect(state(stackTimeline(events, { eventsLost: true }, { traffic }), 'no-failed-request')).toBe('pass');
    expect(state(stackTimeline(events, {}, { traffic }), 'no-failed-request')).toBe('fail');
  });

  it('may run longer than its replacement, because the reconciler ends it later', () => {
    const beside = helped(14_000).filter(({ type, atMs }) => atMs !== 10_000 && type !== 'ending' && type !== 'ended');
    expect(evaluateRehearsal(stackTimeline(beside)).orphans).toEqual([]);
    expect(evaluateRehearsal(stackTimeline(beside.filter(({ type }) => type !== 'agent-dead'))).orphans).toEqual([
      'i-a',
    ]);
  });
});

describe('update', () => {
  const of = (id: string, slot: number, generation: number, templateVersion: number) => ({
    ...node(id, slot, generation),
    templateVersion,
  });
  const rolled: TimelineEvent[] = [
    { atMs: -9_000, type: 'launched', node: of('i-a', 0, 1, 1) },
    { atMs: -9_000, type: 'launched', node: of('i-b', 1, 1, 1) },
    { atMs: -1_000, type: 'target', instanceId: 'i-a', state: 'healthy' },
    { atMs: -1_000, type: 'target', instanceId: 'i-b', state: 'healthy' },
    { atMs: 5_000, type: 'change', what: 'update', desired: 2 },
    { atMs: 6_000, type: 'launched', node: of('i-c', 0, 2, 2) },
    { atMs: 11_000, type: 'target', instanceId: 'i-c', state: 'healthy' },
    { atMs: 13_000, type: 'target', instanceId: 'i-a', state: 'draining' },
    { atMs: 20_000, type: 'ended', instanceId: 'i-a' },
    { atMs: 21_000, type: 'launched', node: of('i-d', 1, 2, 2) },
    { atMs: 26_000, type: 'target', instanceId: 'i-d', state: 'healthy' },
    { atMs: 28_000, type: 'target', instanceId: 'i-b', state: 'draining' },
    { atMs: 35_000, type: 'ended', instanceId: 'i-b' },
  ];
  const update = change('update', 5_000, 2, { templateVersion: 2 });

  it('passes when every slot has a node with the new version', () => {
    const timeline = stackTimeline(rolled, { changes: [update] });
    expect(evaluateRehearsal(timeline).checks.filter((one) => one.state === 'fail')).toEqual([]);
    expect(check(timeline, 'update-rolled').figure).toBe('complete after 21.0 s, at least 2 nodes serving');
  });

  it('fails when an old node remains, too few nodes serve, or the update fails', () => {
    const stays = rolled.filter(({ atMs }) => atMs < 21_000);
    expect(check(stackTimeline(stays, { changes: [update] }), 'update-rolled').because.join()).toContain(
      'slot 1 still',
    );
    const early = rolled.map((e): TimelineEvent => {
      if (e.type === 'target' && e.state === 'draining') return { ...e, atMs: 5_500 };
      return e.type === 'ended' ? { ...e, atMs: 5_600 } : e;
    });
    expect(check(stackTimeline(early, { changes: [update] }), 'update-rolled').because.join()).toContain(
      'only 0 nodes',
    );
    const failed = { ...update, problem: 'EC2 said no' };
    expect(state(stackTimeline(rolled, { changes: [failed] }), 'update-rolled')).toBe('fail');
  });

  it('ignores nodes of the same version and earlier replacements', () => {
    const later = rolled.map((e): TimelineEvent => (e.type === 'change' ? { ...e, atMs: 40_000 } : e));
    expect(state(stackTimeline(later, { changes: [update] }), 'one-replacement')).toBe('fail');
  });

  it('may change only the workloads, which keep the version of the launch template', () => {
    const same = rolled.map(
      (event): TimelineEvent =>
        event.type === 'launched' ? { ...event, node: { ...event.node, templateVersion: 1 } } : event,
    );
    expect(state(stackTimeline(same), 'one-replacement')).toBe('pass');
    const unasked = same.filter(({ type }) => type !== 'change');
    expect(state(stackTimeline(unasked), 'one-replacement')).toBe('fail');
  });

  it('has failed when the first new node of a slot, and those after it, are not healthy in time', () => {
    const broken = rolled.filter((event) => event.type !== 'target' || event.instanceId !== 'i-c');
    expect(neverHealthy(broken, 5_000, 5_999)).toEqual([]);
    expect(neverHealthy(broken, 5_000, 6_000)).toEqual(['i-c']);
    const again: TimelineEvent = { atMs: 30_000, type: 'launched', node: of('i-e', 0, 3, 2) };
    expect(neverHealthy([...broken, again], 5_000, 6_000)).toEqual(['i-e']);
    expect(neverHealthy([...rolled, again], 5_000, 40_000)).toEqual([]);
  });

  it('finds the lowest number of serving nodes', () => {
    const all = [...stories(timelineOf(rolled)).values()];
    expect(leastServing(all, 0, 60_000)).toBe(2);
    expect(leastServing(all, -5_000, 60_000)).toBe(0);
  });
});

describe('change of the size', () => {
  const events: TimelineEvent[] = [
    ...goodEvents().slice(0, 4),
    { atMs: 5_000, type: 'change', what: 'scale', desired: 3 },
    { atMs: 6_000, type: 'launched', node: node('i-d', 2, 1) },
    { atMs: 12_000, type: 'target', instanceId: 'i-d', state: 'healthy' },
    { atMs: 20_000, type: 'change', what: 'scale', desired: 2 },
    { atMs: 25_000, type: 'target', instanceId: 'i-d', state: 'draining' },
    { atMs: 30_000, type: 'ended', instanceId: 'i-d' },
  ];
  const changes = [change('scale', 5_000, 3), change('scale', 20_000, 2)];

  it('passes when the number of nodes follows', () => {
    expect(check(stackTimeline(events, { changes }), 'size-followed')).toMatchObject({
      state: 'pass',
      figure: '3 nodes after 7.0 s, 2 nodes after 10.0 s',
    });
  });

  it('fails when the cluster never reaches the number', () => {
    const stays = events.filter(({ type }) => type !== 'ended');
    expect(state(stackTimeline(stays, { changes }), 'size-followed')).toBe('fail');
    const failed = [change('scale', 5_000, 3, { problem: 'no' })];
    expect(state(stackTimeline(events, { changes: failed }), 'size-followed')).toBe('fail');
  });
});

describe('capacity shortage', () => {
  const onDemand = (id: string, generation: number) => ({
    ...node(id, 0, generation),
    capacityType: 'on-demand' as const,
  });
  const events: TimelineEvent[] = [
    ...goodEvents().slice(0, 7),
    { atMs: 9_000, type: 'shortage', capacityType: 'spot', over: false },
    { atMs: 10_700, type: 'target', instanceId: 'i-a', state: 'draining' },
    { atMs: 14_000, type: 'launched', node: onDemand('i-e', 2) },
    { atMs: 19_000, type: 'target', instanceId: 'i-e', state: 'healthy' },
    { atMs: 25_000, type: 'shortage', capacityType: 'spot', over: true },
    { atMs: 30_000, type: 'ended', instanceId: 'i-a' },
    { atMs: 35_000, type: 'launched', node: node('i-f', 0, 3) },
    { atMs: 40_000, type: 'target', instanceId: 'i-f', state: 'healthy' },
    { atMs: 45_000, type: 'ended', instanceId: 'i-e' },
  ];
  const good = events.filter((e) => !(e.type === 'launched' && e.node.instanceId === 'i-c'));

  it('passes when on-demand nodes replace lost ones and later return to spot', () => {
    expect(check(stackTimeline(good), 'capacity-bridged')).toMatchObject({
      state: 'pass',
      figure: 'launched within 4.0 s, 1 returned to spot',
    });
    expect(state(stackTimeline(good), 'one-replacement')).toBe('pass');
  });

  it('needs no replacement for a node on probation while the On-Demand node serves', () => {
    const onProbation: TimelineEvent[] = [
      ...good.filter(({ atMs }) => atMs < 45_000),
      { atMs: 41_000, type: 'shortage', capacityType: 'spot', over: false },
      { atMs: 42_000, type: 'died', instanceId: 'i-f' },
      { atMs: 46_000, type: 'shortage', capacityType: 'spot', over: true },
    ];
    expect(state(stackTimeline(onProbation), 'capacity-bridged')).toBe('pass');
    const ended: TimelineEvent = { atMs: 45_000, type: 'ended', instanceId: 'i-e' };
    expect(state(stackTimeline([...onProbation, ended]), 'capacity-bridged')).toBe('fail');
  });

  it('expects no return to a zone that the scenario has reclaimed, if the shares of the others are used', () => {
    const stays = good.filter(({ atMs }) => atMs < 35_000);
    expect(state(stackTimeline(stays), 'capacity-bridged')).toBe('fail');
    expect(state(stackTimeline(stays, { spotPlaces: 0 }), 'capacity-bridged')).toBe('pass');
  });

  it('fails when no node launches, or when one stays on-demand', () => {
    const nobody = good.filter((e) => !(e.type === 'launched' && e.node.instanceId === 'i-e'));
    expect(state(stackTimeline(nobody), 'capacity-bridged')).toBe('fail');
    const stays = good.filter(({ atMs }) => atMs < 35_000);
    expect(check(stackTimeline(stays), 'capacity-bridged').because.join()).toContain('still on-demand');
  });
});

describe('deletion during an incident', () => {
  it('evaluates only events before the deletion', () => {
    const timeline = stackTimeline(
      goodEvents().filter(({ atMs }) => atMs <= 10_700),
      { changes: [change('delete', 11_000, 0)] },
      { cutShort: true, endedMs: 11_000 },
    );
    expect(evaluateRehearsal(timeline).passed).toBe(true);
    expect(evaluateRehearsal(timeline).incidents).toEqual([]);
    expect(incidentsOf(timeline)).toHaveLength(1);
    expect(state(timeline, 'slots-refilled')).toBe('skip');
    expect(evaluateRehearsal({ ...timeline, cutShort: false }).passed).toBe(false);
  });
});
