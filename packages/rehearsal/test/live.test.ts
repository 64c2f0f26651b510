import type { TimelineEvent } from '@synkti/client/checks';
import { idOf, view } from '@synkti/client/test/scene';
import type { AwsEmulator, EmulatorEvent } from '@synkti/emulator/test/internals';
import { rehearsedNode } from '@synkti/live-page/test/made-up';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../src/checks/checks.ts';
import { Recorder } from '../src/checks/recorder.ts';
import { describeEvent } from '../src/report/describe.ts';
import { laterFailures, reportJson, reportText } from '../src/report/report.ts';
import { liveScreen, plainScreen, tableOf } from '../src/report/screen.ts';
import type { Action } from '../src/scenario/plan.ts';
import { Player } from '../src/scenario/player.ts';
import { CALM, goodEvents, node, silentEvents, timelineOf } from './story.ts';

describe('live output', () => {
  it('shows a table with the state of each node', () => {
    const nodes = [rehearsedNode(0, { deadlineMs: 30_000 }), rehearsedNode(1), rehearsedNode(2, { agentHangs: true })];
    const cluster = view(nodes, {}, { desired: 3 });
    const traffic = { sent: 7, failed: 0 };
    const requests = new Map([[idOf(1), 4]]);
    const stats = { traffic, nowMs: 12_000, startedMs: 0, boot: false, tasks: null, requests };
    const table = tableOf(cluster, stats);
    for (const text of [idOf(0), 'notice, 18.0 s', 'agent hangs', '7 requests', 'none failed'])
      expect(table).toContain(text);
    expect(table).toMatch(/serving +4 *$/m);
    const counts = { submitted: 9, waiting: 5, running: 3, done: 1, ended: 0, held: new Map([[idOf(1), 3]]) };
    const ofTasks = tableOf(cluster, { ...stats, traffic: null, tasks: counts });
    expect(ofTasks).toContain('tasks: 1 done, 3 running, 5 waiting');
    expect(ofTasks).toMatch(/serving +3 *$/m);
    expect(ofTasks).not.toContain('requests');
    expect(tableOf(null, stats)).toContain('7 requests');
  });

  it('prints lines with their time', () => {
    let written = '';
    plainScreen((text) => (written += text)).line('hello', 1_500, false);
    expect(written).toBe('[       1.5 s] hello\n');
    plainScreen((text) => (written = text)).pin('page: http://127.0.0.1', 20);
    expect(written).toBe('[boot   0.0 s] page: http://127.0.0.1\n');
    plainScreen((text) => (written = text)).line(`${'word '.repeat(13)}end`, 0, false);
    expect(written).toBe(`[       0.0 s]${' word'.repeat(13)}\n${' '.repeat(15)}end\n`);
  });

  it('draws its last frame once', () => {
    let written = '';
    const terminal = { columns: 80, rows: 24, write: (text: string) => (written += text) };
    const screen = liveScreen(terminal as unknown as NodeJS.WriteStream);
    screen.line('first', 0, false);
    screen.close();
    screen.line('later', 0, false);
    screen.close();
    expect(written.match(/first|later/g)).toEqual(['first', 'later']);
  });

  it('names a standby node, and no notice that a node did not get', () => {
    const events = goodEvents().map((one) => (one.type === 'notice' ? { ...one, type: 'rebalance' as const } : one));
    const texts = events.map((event, i) => describeEvent(event, events.slice(0, i)));
    expect(texts).toContain('slot 0: standby node i-c, m7g.large in us-east-1a');
    expect(texts).toContain('slot 0 (i-a) drained in 6.5 s');
  });

  it('describes events, and repeats no state', () => {
    const again: TimelineEvent = { atMs: 11_000, type: 'target', instanceId: 'i-a', state: 'draining' };
    const events = [...goodEvents(), again, ...silentEvents().slice(4, 6)];
    const texts = events.map((event, i) => describeEvent(event, events.slice(0, i)));
    expect(texts).toContain('slot 0 (i-a): interruption notice, 20.0 s left');
    expect(texts).toContain('slot 0: replacement i-c, m7g.large in us-east-1a');
    expect(texts).toContain('slot 0 (i-a) drained 6.5 s after the notice');
    expect(texts).toContain('slot 0 (i-a) failed without notice');
    expect(texts.filter((text) => text === 'slot 0 (i-a) was deregistered')).toHaveLength(1);
  });
});

describe('recorder', () => {
  const instance = {
    instanceId: 'i-a',
    zone: 'us-east-1a',
    instanceType: 'm7g.large',
    lifecycle: 'spot',
    tags: { 'synkti:slot': '0', 'synkti:generation': '1', 'synkti:launch-attempt': '0' },
  };
  const told = (...events: object[]): TimelineEvent[] => {
    const recorder = new Recorder();
    for (const event of events) recorder.observe({ atMs: 5, instanceId: 'i-a', ...event } as unknown as EmulatorEvent);
    return recorder.events;
  };
  const reclaimed = { type: 'cut-off', cause: 'interruption' };

  it('distinguishes interruptions from failures', () => {
    const notice = (announce: string) => ({ type: 'interruption-notice', interruption: { atMs: 9, announce } });
    expect(told(notice('both'), reclaimed).map(({ type }) => type)).toEqual(['notice']);
    expect(told(notice('none'), reclaimed).map(({ type }) => type)).toEqual(['died']);
    expect(told({ type: 'cut-off', cause: 'failure' }).map(({ type }) => type)).toEqual(['died']);
  });

  it('records the events that the checks need', () => {
    const state = { type: 'instance-state', from: null, to: 'pending', cause: 'launch', instance };
    expect(told(state)).toEqual([{ atMs: 5, type: 'launched', node: node('i-a', 0, 1) }]);
    const call = (action: string, status: number, replyLost = false) => ({
      type: 'call',
      call: {
        action,
        status,
        code: String(status),
        replyLost,
        principal: { kind: 'node', instanceId: 'i-a', roleArn: '' },
      },
    });
    expect(told(call('TerminateInstances', 200), call('DescribeInstances', 200), call('CreateFleet', 503))).toEqual([
      { atMs: 5, type: 'call', action: 'TerminateInstances', caller: 'i-a', ok: true },
      { atMs: 5, type: 'call', action: 'CreateFleet', caller: 'i-a', ok: false },
    ]);
    const change = { targetId: 'i-a', state: 'unused' };
    expect(told({ type: 'target-health', change })).toEqual([
      { atMs: 5, type: 'target', instanceId: 'i-a', state: 'absent' },
    ]);
  });

  it('reports each kind of failed launch once, and whether a retry can help', () => {
    const recorder = new Recorder();
    for (const code of [
      'InvalidAMIID.Malformed',
      'InsufficientInstanceCapacity',
      'InvalidAMIID.Malformed',
      'DryRunOperation',
    ])
      recorder.observe({ atMs: 5, type: 'launch-failed', code, message: 'no' } as EmulatorEvent);
    expect(recorder.launchFailures).toMatchObject([
      { text: 'EC2 refused a launch: InvalidAMIID.Malformed: no', isLasting: true },
      { isLasting: false },
    ]);
  });

  it('ignores the nodes of other clusters', () => {
    const recorder = new Recorder('web');
    const launch = (instanceId: string, cluster: string) => {
      const tagged = { ...instance, tags: { ...instance.tags, 'synkti:cluster': cluster } };
      recorder.observe({
        atMs: 5,
        type: 'instance-state',
        from: null,
        to: 'pending',
        instanceId,
        instance: tagged,
      } as never);
      const change = { targetId: instanceId, state: 'healthy' };
      recorder.observe({ atMs: 6, type: 'target-health', change } as never);
    };
    launch('i-a', 'web');
    launch('i-b', 'api');
    expect(recorder.events.map(({ type }) => type)).toEqual(['launched', 'target']);
  });
});

describe('player', () => {
  /** Records the calls. */
  function stage(refuse = false) {
    const asked: string[] = [];
    const note =
      (name: string) =>
      (...args: unknown[]) => {
        if (refuse) throw new Error('no');
        asked.push(`${name} ${JSON.stringify(args)}`);
      };
    const cloud = {
      interrupt: note('interrupt'),
      fail: note('fail'),
      recommendRebalance: note('rebalance'),
      setCapacity: note('capacity'),
      network: { partition: note('partition'), heal: note('heal') },
    } as unknown as AwsEmulator;
    const lines: string[] = [];
    const nodes = [0, 1].map((slot) => rehearsedNode(slot, {}, { zone: 'us-east-1a' }));
    const look = () => view(nodes, {}, { desired: 2 });
    const recorder = new Recorder();
    recorder.onEvent((event) => event.type === 'act' && lines.push(event.text));
    const player = new Player(cloud, look, recorder);
    return { asked, lines, nodes, play: (act: Action) => player.play(act) };
  }

  it('converts actions on slots to actions on their nodes', () => {
    const { asked, play } = stage();
    play({ type: 'interrupt', slots: [0], announced: true });
    play({ type: 'interrupt', slots: [1], announced: false });
    play({ type: 'kill', slots: [1] });
    play({ type: 'rebalance', slots: [0] });
    play({ type: 'partition', groups: [[0], [1]] });
    play({ type: 'heal' });
    expect(asked).toEqual([
      `interrupt ["${idOf(0)}",{}]`,
      `interrupt ["${idOf(1)}",{"announce":"none","noticeMs":0}]`,
      `fail ["${idOf(1)}"]`,
      `rebalance ["${idOf(0)}"]`,
      `partition [[["${idOf(0)}"],["${idOf(1)}"]]]`,
      'heal []',
    ]);
  });

  it('interrupts nodes beyond the capacity of a zone', () => {
    const { asked, play } = stage();
    play({ type: 'capacity', zone: 'us-east-1a', nodes: 1, announced: true });
    play({ type: 'capacity', zone: 'us-east-1a', nodes: null, announced: true });
    play({ type: 'reclaim-zone', zone: 'us-east-1a', announced: true });
    expect(asked.map((text) => text.split(' ')[0])).toEqual([
      'capacity',
      'interrupt',
      'capacity',
      'capacity',
      'interrupt',
      'interrupt',
    ]);
  });

  it('reports skipped actions and never throws', () => {
    const { lines, play, nodes } = stage(true);
    play({ type: 'kill', slots: [0] });
    expect(lines.at(-1)).toBe(`${idOf(0)}: no`);
    nodes.shift();
    play({ type: 'kill', slots: [0] });
    expect(lines.at(-1)).toBe('slot 0 has no node now, so this action is skipped');
  });
});

describe('report', () => {
  const figures = {
    seed: '7',
    scenario: 'script',
    nodes: 2,
    wallMs: 61_000,
    memoryMiB: 500,
    agentMemoryMiB: 60,
    pauseP99Ms: 3,
    pauseMaxMs: 9,
    calls: [{ service: 'ec2', action: 'CreateFleet', principal: 'node' as const, code: 'OK', count: 2 }],
    troubles: ['cloud: a port was taken'],
  };

  it.each([1, 3, 8])('ends with %i failed checks, the verdict, and the next step within 24 rows', (count) => {
    const good = evaluateRehearsal(timelineOf(goodEvents()));
    const because = Array.from({ length: 5 }, () => 'a long reason '.repeat(10));
    const checks = good.checks.map((one, n) => (n < count ? { ...one, state: 'fail' as const, because } : one));
    const next = 'Next, try again:\n  synkti rehearse';
    const screen = reportText({ ...good, passed: false, checks }, figures, { startedMs: 0 }, { next })
      .split('\n')
      .slice(-24);
    for (const line of screen) expect(line.length).toBeLessThanOrEqual(80);
    for (const part of [...checks.slice(0, count).map(({ text }) => text), 'a long reason', 'checks failed', next])
      expect(screen.join('\n')).toContain(part);
  });

  it('gives no negative time for a standby node', () => {
    const good = evaluateRehearsal(timelineOf(goodEvents()));
    const incidents = good.incidents.map((one) => ({ ...one, replacementServingMs: one.atMs - 40_000 }));
    expect(reportText({ ...good, incidents }, figures, { startedMs: 0 })).toContain('1 replaced, before the notice');
  });

  it('formats the report as text and JSON', () => {
    const good = evaluateRehearsal(timelineOf(goodEvents()));
    const text = reportText(good, figures, { startedMs: 0 });
    for (const part of ['1 lost, 1 replaced, at most 5.0 s', 'seed 7', 'a port was taken'])
      expect(text).toContain(part);
    expect(text.split('\n').at(-3)).toMatch(/^All \d+ checks passed/);
    expect(text.match(/^SKIP/gm)).toHaveLength(1);
    expect(text).not.toContain('CreateFleet');
    const verbose = reportText(good, figures, { startedMs: 0 }, { verbose: true });
    for (const part of ['CreateFleet 2', '0.61', '5.00', 'SKIP  A node failure']) expect(verbose).toContain(part);
    for (const line of verbose.split('\n')) expect(line.trimEnd().length).toBeLessThanOrEqual(80);
    expect(JSON.parse(JSON.stringify(reportJson(good, figures, { startedMs: 0 })))).toMatchObject({
      format: 1,
      passed: true,
    });
    const bad = evaluateRehearsal(timelineOf(goodEvents().slice(0, 5)));
    const words = reportText(bad, figures, { startedMs: 0 });
    expect(words).toContain('checks failed');
    expect(words).toContain('no replacement of slot 0 (i-a) served');
    expect(words).not.toContain('machine was busy');
    const busy = { ...figures, pauseMaxMs: 2_100 };
    expect(reportText(bad, busy, { startedMs: 0 })).toContain('machine was busy: the rehearsal paused for up to 2.1 s');
    expect(reportText(good, busy, { startedMs: 0 })).not.toContain('machine was busy');
    const traffic = { ...CALM, perSecond: 5.5, rejected: { status: 404, count: 1_000 } };
    const rejected = reportText(evaluateRehearsal(timelineOf(goodEvents(), { traffic })), figures, { startedMs: 0 });
    expect(rejected).toContain('Your service returned status 404 for 1000 of 1000 requests');
    // A server that streams events to all requests: two thirds failed, and only half of these had started.
    const endless = { ...CALM, sent: 150, failed: 100, interrupted: 50 };
    const streams = evaluateRehearsal(timelineOf(goodEvents(), { traffic: endless }));
    expect(reportText(streams, figures, { startedMs: 0 })).toMatch(/did not end within[\s\S]*add --path/);
    const failures = [{ startedMs: 0, endedMs: 200, reason: 'ECONNRESET', isCut: true }];
    const cut = evaluateRehearsal(timelineOf(goodEvents(), { traffic: { ...endless, failures } }));
    const ofCuts = reportText(cut, figures, { startedMs: 0, serviceLog: ['Traceback'] });
    expect(ofCuts).toMatch(/^(?!.*--path).*Traceback.*closed 1 response before its end/s);
    const noNode = 'slot 0 has no node now, so this action is skipped';
    const events: TimelineEvent[] = [
      { atMs: 900, type: 'act', text: 'interruption of slot 0' },
      { atMs: 1_000, type: 'act', text: noNode, isSkipped: true },
    ];
    const skipped = reportText(good, figures, { startedMs: 0, events });
    expect(skipped).toContain(`At 1.0 s, ${noNode}.`);
    expect(skipped).not.toContain('interruption of slot 0');
    expect(rejected).toContain('1000 sent (only 5.5/s, because responses were slow)');
    expect(text).not.toContain('returned status');
    const left = evaluateRehearsal(
      timelineOf(goodEvents(), { leftovers: { processes: 2, containers: 0, files: 0, ports: 0 } }),
    );
    expect(laterFailures(good, left)).toContain('2 processes were left after the run');
    expect(laterFailures(left, left)).toBe('');
  });
});
