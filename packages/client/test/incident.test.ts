import {
  escapeHtml,
  incidentHtml,
  incidentText,
  listTextInText as listText,
  factsOf as printedFacts,
} from '@synkti/cli/test/internals';
import { TAG } from '@synkti/core/cloud/tags';
import { beginStep, endStep, startDrainSteps } from '@synkti/core/drain/steps';
import type { LaunchRecord } from '@synkti/core/slots/launch';
import { EPOCH_MS, slotLaunchOf, specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { incidentCard } from '@synkti/live-page/test/internals';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';
import type { Session } from '../src/account/session.ts';
import { type IncidentFacts, incidentOf, launcherText, nodeFailureIncident } from '../src/incidents/incident.ts';
import { readIncidents } from '../src/incidents/read.ts';
import { parseLaunchRecord, parseReport, type Report } from '../src/incidents/record.ts';
import { costOf, readOnDemandPrices, spentOn } from '../src/view/prices.ts';
import { idOf, NOW_MS, opsNode } from './scene.ts';

const KNEW = wallMs(EPOCH_MS + 1_800_000);
const REPLACEMENT = opsNode(1, 2, { launchTimeMs: KNEW + 400, instanceType: 'm6g.large' });

/** A drain within its time limits: 3 s of serving, 100 ms to stop. */
function reportOf(change: Partial<Report> = {}): Report {
  let drainSteps = startDrainSteps(idOf(1), slotLaunchOf(1), 'interruption', KNEW, wallMs(KNEW + 120_000));
  drainSteps = endStep(beginStep(drainSteps, 'notify-peers', KNEW, null), 'notify-peers', wallMs(KNEW + 1), 'done');
  drainSteps = endStep(
    beginStep(drainSteps, 'keep-serving', KNEW, 3_000),
    'keep-serving',
    wallMs(KNEW + 3_000),
    'done',
  );
  drainSteps = endStep(
    beginStep(drainSteps, 'stop', wallMs(KNEW + 3_000), 9_000),
    'stop',
    wallMs(KNEW + 3_100),
    'done',
  );
  drainSteps = beginStep(drainSteps, 'upload-log', wallMs(KNEW + 3_100), 10_000);
  return {
    ...drainSteps,
    zone: 'us-east-1a',
    instanceType: 'm7g.large',
    lifecycle: 'spot',
    writtenBy: 'node',
    replacement: REPLACEMENT.instanceId,
    ...change,
  };
}

const launch = (
  by: LaunchRecord['by'],
  launchedBy: string | null,
  slotLaunch = slotLaunchOf(1, 2),
  instanceId = REPLACEMENT.instanceId,
): LaunchRecord => ({
  format: 1,
  slotLaunch,
  instanceId,
  by,
  launchedBy,
  atMs: wallMs(KNEW + 200),
});

function factsOf(change: Partial<IncidentFacts> = {}): IncidentFacts {
  return {
    nowMs: NOW_MS,
    nodes: [opsNode(1, 1, { state: 'terminated', endedMs: KNEW + 120_000 }), REPLACEMENT],
    launches: new Map([['1.2', launch('agent', idOf(1))]]),
    prices: {
      spot: new Map([
        ['m7g.large us-east-1a', [{ fromMs: EPOCH_MS, usdPerHour: 0.03 }]],
        ['m6g.large us-east-1a', [{ fromMs: EPOCH_MS, usdPerHour: 0.036 }]],
      ]),
      onDemand: new Map([
        ['m7g.large', 0.08],
        ['m6g.large', 0.07],
      ]),
    },
    attempts: [],
    ...change,
  };
}

const TEXT = { width: 80, colors: pc.createColors(false), region: 'us-east-1', nowMs: NOW_MS };

describe('reports', () => {
  it('parses records of nodes and fallback functions', () => {
    const { writtenBy, ...written } = reportOf();
    expect(parseReport(JSON.stringify({ format: 1, cluster: 'web', ...written }))).toEqual(reportOf());
    expect(parseReport(JSON.stringify({ format: 1, ...written, writtenBy: 'fallback' }))?.writtenBy).toBe('fallback');
    expect(writtenBy).toBe('node');
  });

  it.each(['', '{', 'null', '[]', '{"format":2}', '{"format":1,"instanceId":"<script>"}'])('rejects %s', (text) => {
    expect(parseReport(text)).toBeNull();
  });

  it('reads what other releases wrote', () => {
    const { writtenBy: _, steps, ...written } = reportOf();
    const { stop: _stop, ...fewer } = steps;
    const text = JSON.stringify({ format: 1, ...written, cause: 'moved', steps: { ...fewer, 'move-tasks': 1 } });
    const none = { startedMs: null, endedMs: null, budgetMs: null, outcome: null };
    expect(parseReport(text)).toMatchObject({ cause: 'stop', steps: { ...fewer, stop: none } });
    const record = JSON.stringify({ ...launch('peer', idOf(0)), by: 'scheduler' });
    expect(parseLaunchRecord(record, slotLaunchOf(1, 2))).toMatchObject({ by: null });
  });

  it('contain no control characters that a node wrote', () => {
    const { writtenBy: _, ...written } = reportOf();
    const report = parseReport(JSON.stringify({ format: 1, ...written, zone: '\u001b[31mred' }));
    expect(report?.zone).not.toContain('\u001b');
  });

  it('rejects a record of another slot', () => {
    const text = JSON.stringify(launch('peer', idOf(0)));
    expect(parseLaunchRecord(text, slotLaunchOf(1, 2))).toEqual(launch('peer', idOf(0)));
    expect(parseLaunchRecord(text, slotLaunchOf(1, 3))).toBeNull();
    expect(parseLaunchRecord('x', slotLaunchOf(1, 2))).toBeNull();
  });
});

describe('an incident', () => {
  it('has its drain steps, its replacement, and its cost', () => {
    const incident = incidentOf(reportOf(), factsOf());
    expect(incident.steps.map(({ step, tookMs }) => [step, tookMs])).toEqual([
      ['notify-peers', 1],
      ['keep-serving', 3_000],
      ['stop', 100],
      ['upload-log', null],
    ]);
    expect(incident.drainedMs).toBe(KNEW + 3_100);
    expect(incident.replacement).toMatchObject({
      instanceId: REPLACEMENT.instanceId,
      by: 'agent',
      launchedMs: KNEW + 200,
    });
    // Two nodes from the launch until EC2 terminated the first one.
    expect(incident.money.overlapMs).toBe(119_800);
    expect(incident.money.overlapUsd).toBeCloseTo((0.036 * 119_800) / 3_600_000, 9);
    // EC2 interrupted the node after 32 minutes, so it was free, as in `synkti savings`.
    const onDemandUsd = factsOf().prices.onDemand.get(incident.node.instanceType) ?? 0;
    expect(incident.money.savedUsd).toBeCloseTo((onDemandUsd * 1_920_000) / 3_600_000, 6);
    // After a drain for another reason, it saved only the five cents between the prices.
    const drained = incidentOf({ ...reportOf(), cause: 'rebalance' }, factsOf());
    expect(drained.money.savedUsd).toBeCloseTo((0.05 * 1_920_000) / 3_600_000, 6);
    expect(incident.money.onDemandUsd).toBeNull();
  });

  it('includes the extra cost of an on-demand replacement and repeated work', () => {
    const newNode = opsNode(1, 2, { lifecycle: 'on-demand', launchTimeMs: KNEW });
    const facts = factsOf({
      nodes: [newNode],
      launches: new Map(),
      attempts: [{ instanceId: idOf(1), redoneMs: 600_000, share: 0.5 }],
    });
    const { money, replacement } = incidentOf(reportOf(), facts);
    expect(replacement?.by).toBeNull();
    expect(money.onDemandUsd).toBeCloseTo(0.05 / 2, 6);
    expect(money.redoneUsd).toBeCloseTo((0.03 * 300_000) / 3_600_000, 9);
  });

  it('counts the time of an on-demand replacement until its end', () => {
    const newNode = { ...opsNode(1, 2, { lifecycle: 'on-demand', launchTimeMs: KNEW }), endedMs: KNEW + 600_000 };
    const nowMs = KNEW + 3_000_000;
    const incident = incidentOf(reportOf(), factsOf({ nodes: [newNode], launches: new Map(), nowMs }));
    expect(incident.money.onDemandUsd).toBeCloseTo(0.05 / 6, 6);
    expect(new Map(printedFacts(incident, nowMs)).get('On-demand')).toMatch(/\(for 10 ?m/);
  });

  it('has no cost without prices', () => {
    const { money } = incidentOf(reportOf(), factsOf({ prices: { spot: new Map(), onDemand: new Map() } }));
    expect(money).toMatchObject({ overlapUsd: null, savedUsd: null, redoneUsd: null });
  });

  it.each<[LaunchRecord['by'], string | null, string]>([
    ['agent', idOf(1), 'its own agent'],
    ['agent', idOf(5), `the agent of ${idOf(5)}`],
    ['peer', idOf(0), `peer ${idOf(0)}`],
    ['interruption', null, 'the fallback function for interruptions'],
    ['termination', null, 'the fallback function for terminated nodes'],
    ['reconciler', null, 'the reconciler'],
    ['lifecycle', null, 'a deployment'],
    ['operator', null, 'a user, with synkti replace'],
  ])('launched by %s %s: %s', (by, launchedBy, text) => {
    const facts = factsOf({ launches: new Map([['1.2', launch(by, launchedBy)]]) });
    expect(launcherText(incidentOf(reportOf(), facts))).toBe(text);
  });

  it('uses the launch record of the lost node, not of a duplicate node', () => {
    const nodes = [opsNode(1, 1, { state: 'terminated', launchTimeMs: EPOCH_MS }), REPLACEMENT];
    for (const [instanceId, launchedMs] of [
      [idOf(1), KNEW + 200],
      ['i-00000000000000009', EPOCH_MS],
    ] as const) {
      const launches = new Map([['1.1', launch('lifecycle', null, slotLaunchOf(1, 1), instanceId)]]);
      expect(incidentOf(reportOf(), factsOf({ nodes, launches })).launchedMs).toBe(launchedMs);
    }
  });

  it('ignores a launch record of another node than the replacement', () => {
    const launches = new Map([['1.2', launch('reconciler', null, slotLaunchOf(1, 2), 'i-00000000000000009')]]);
    expect(launcherText(incidentOf(reportOf(), factsOf({ launches })))).toBe('unknown');
  });

  it('is created from EC2 data when a node fails without notice', () => {
    const dead = opsNode(1, 1, { state: 'terminated', endedMs: KNEW });
    const facts = factsOf({ launches: new Map([['1.2', launch('peer', idOf(0))]]) });
    expect(nodeFailureIncident(dead, facts)).toMatchObject({
      cause: 'silent',
      writtenBy: 'none',
      atMs: KNEW,
      replacement: { by: 'peer' },
    });
    // Without an end time and a replacement, the failure is recent, because EC2 still shows the node.
    const alone = factsOf({ nodes: [], launches: new Map() });
    expect(nodeFailureIncident({ ...dead, endedMs: null }, alone)?.atMs).toBe(NOW_MS);
    expect(nodeFailureIncident({ ...dead, phase: null }, facts)).toBeNull();
    expect(nodeFailureIncident({ ...dead, slotLaunch: null }, facts)).toBeNull();
  });
});

describe('readIncidents', () => {
  it('finds a node failure by the start of its ID', async () => {
    const tags = { [TAG.slot]: '1', [TAG.generation]: '1', [TAG.attempt]: '0', [TAG.state]: 'serving' };
    const instance = {
      InstanceId: idOf(1),
      State: { Name: 'terminated' },
      LaunchTime: new Date(EPOCH_MS),
      Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })),
    };
    const answers: Record<string, object> = { DescribeInstancesCommand: { Reservations: [{ Instances: [instance] }] } };
    const send = async (command: object) => answers[command.constructor.name] ?? {};
    const session = { client: async () => ({ send }), explain: (error: unknown) => error } as unknown as Session;
    const find = async (id: string) => {
      const { incidents } = await readIncidents(session, specOf(), { id, sinceMs: 0, limit: 9, onDemand: new Map() });
      return incidents.map((incident) => incident.id);
    };
    for (const id of [idOf(1), idOf(1).slice(0, 16), `${idOf(1)}-silent`])
      expect(await find(id)).toEqual([`${idOf(1)}-silent`]);
    expect(await find(idOf(2))).toEqual([]);
  });
});

describe('incidents as text', () => {
  it('prints a list that fits 80 columns', () => {
    const incidents = [incidentOf(reportOf(), factsOf())];
    const text = listText({ incidents, total: 3, unreadable: ['incidents/x.json'], unseen: [] }, TEXT);
    expect(
      Math.max(
        ...text
          .split('\n')
          .slice(0, 2)
          .map((line) => line.length),
      ),
    ).toBeLessThanOrEqual(80);
    expect(text).toMatch(/30m +interruption +i-0+101 +1\.1 +3\.1 s +agent +0\.20 s/);
    expect(text).toContain('2 older reports');
    expect(text).toContain('Skipped incidents/x.json');
  });

  it('prints the drain steps and the facts of one incident', () => {
    const text = incidentText(incidentOf(reportOf(), factsOf()), TEXT);
    expect(text).toMatch(/keep-serving +\+0\.00 s +3\.0 s +3\.0 s +done/);
    expect(text).toContain('Drained      3.1 s after the notice, 116.9 s before the deadline');
    expect(text).toContain('Launched by  its own agent, 0.20 s after the notice');
  });

  it('prints the number of dropped requests, if the report has it', () => {
    const textOf = (requestsLost: number | null) =>
      incidentText(incidentOf(reportOf({ requestsLost }), factsOf()), TEXT);
    expect(textOf(3)).toContain('Requests     3 still in progress at the last count');
    expect(textOf(0)).toContain('Requests     none failed');
    expect(textOf(null)).not.toContain('Requests');
    const { requestsLost: _, ...old } = reportOf();
    expect(parseReport(JSON.stringify({ ...old, format: 1, writtenBy: undefined }))?.requestsLost).toBeNull();
  });

  it('takes no connections of an older agent for requests', () => {
    const stored = (requestsLost: number) =>
      JSON.stringify({ ...reportOf({ requestsLost }), format: 1, writtenBy: undefined });
    const workloads = (inFlightPath: string | null) => specOf().workloads.map((one) => ({ ...one, inFlightPath }));
    expect(parseReport(stored(3), workloads(null))?.requestsLost).toBeNull();
    expect(parseReport(stored(0), workloads(null))?.requestsLost).toBe(0);
    expect(parseReport(stored(3), workloads('/load'))?.requestsLost).toBe(3);
  });

  it.each([
    [null, 'done', /^not counted/],
    [3, 'done', /^3 still in progress/],
    [3, 'out-of-time', /^3 failed/],
  ] as const)('agrees with the live page on %s requests and a stop that is %s', (requestsLost, outcome, said) => {
    const timing = (from: number, to: number) => ({
      startedMs: wallMs(KNEW + from),
      endedMs: wallMs(KNEW + to),
      budgetMs: 2_900,
    });
    const steps = {
      ...reportOf().steps,
      deregister: { ...timing(0, 100), outcome: 'done' },
      'wait-in-flight': { ...timing(4_000, 6_900), outcome: 'out-of-time' },
      stop: { ...timing(6_900, 7_000), outcome },
    } as const;
    const report = reportOf({ requestsLost, steps });
    const requests = new Map(printedFacts(incidentOf(report, factsOf()), KNEW)).get('Requests');
    expect(requests).toMatch(said);
    const unseen = { outMs: null, drainedMs: null, goneMs: null, replacement: null, servedMs: null };
    const loss = { ...report, ...unseen, seenMs: KNEW, before: false, announced: true, report };
    expect(incidentCard(loss, new Set(), 'us-east-1').steps.slice(-2)).toMatchObject([
      { name: 'wait for requests ended', timedOut: true },
      { name: 'stopped', afterMs: 7_000, tookMs: 100, budgetMs: 2_900, explanation: `Requests: ${requests}` },
    ]);
  });

  it('names why a newer node took over, from the last launch before the drain', () => {
    const next = (generation: number, reason: 'update' | 'node-age' | 'zone-balance', beforeMs: number) =>
      [
        `1.${generation}`,
        {
          ...launch('reconciler', null),
          instanceId: idOf(generation),
          slotLaunch: { slot: 1, generation, attempt: 0 },
          reason,
          atMs: wallMs(KNEW - beforeMs),
        },
      ] as const;
    const launches = new Map([next(2, 'update', 900_000), next(3, 'node-age', 6_000), next(4, 'zone-balance', -1)]);
    const incident = incidentOf(reportOf({ cause: 'superseded', replacement: null }), factsOf({ launches }));
    expect(incident).toMatchObject({ cause: 'superseded', reason: 'node-age', replacement: { instanceId: idOf(3) } });
    expect(incidentText(incident, { ...TEXT, width: 300 })).toMatch(/renewal.*older than capacity.maxNodeAge/s);
    expect(listText({ incidents: [incident], total: 1, unreadable: [], unseen: [] }, TEXT)).toContain('node-age');
    expect(incidentOf(reportOf({ cause: 'interruption' }), factsOf({ launches })).reason).toBeNull();
  });

  it('prints that the replacement was launched first', () => {
    const early = factsOf({
      launches: new Map([['1.2', { ...launch('operator', null), atMs: wallMs(KNEW - 6_000) }]]),
    });
    const superseded = incidentOf(reportOf({ cause: 'superseded' }), early);
    expect(incidentText(superseded, TEXT)).toContain('a user, with synkti replace, 6.0 s before the drain');
    const list = { incidents: [superseded], total: 1, unreadable: [], unseen: [] };
    expect(listText(list, { ...TEXT, width: 100 })).toMatch(/operator +before/);
    expect(listText(list, { ...TEXT, suggest: (text) => `${text} --cluster web` })).toContain(
      `synkti incident ${idOf(1)} --cluster web`,
    );
  });

  it('prints when no replacement was needed', () => {
    const report = reportOf({ cause: 'scale-in', replacement: null, deadlineMs: null });
    const text = incidentText(incidentOf(report, factsOf({ nodes: [], launches: new Map() })), TEXT);
    expect(text).toContain('Replacement  not needed');
  });
});

describe('an incident as HTML', () => {
  it('loads nothing from other hosts, runs no script, and escapes data', () => {
    const evil = reportOf({ instanceType: '<img src=x onerror=alert(1)>' });
    const html = incidentHtml(incidentOf(evil, factsOf()), '"><script>', NOW_MS);
    expect(html).not.toMatch(/<script|<img|https?:\/\/|url\(/);
    expect(html).toContain("default-src 'none'");
    expect(html).toContain('keep-serving');
    expect(escapeHtml(`<&>"'`)).toBe('&lt;&amp;&gt;&quot;&#39;');
  });
});

describe('prices', () => {
  it('apply until the next one, and the first one also before it', () => {
    const history = [
      { fromMs: 3_600_000, usdPerHour: 1 },
      { fromMs: 7_200_000, usdPerHour: 2 },
    ];
    expect(spentOn(history, 0, 3_600_000)).toBe(1);
    expect(spentOn(history, 3_600_000, 10_800_000)).toBe(3);
    expect(spentOn([], 0, 1)).toBeNull();
    expect(costOf({ instanceType: 'a', zone: 'b', lifecycle: 'on-demand' }, 0, 1, factsOf().prices)).toBeNull();
  });

  it('reports an unreadable price file as a user error', () => {
    expect(() => readOnDemandPrices('/nowhere.json', '--on-demand-prices')).toThrow(
      'Cannot read --on-demand-prices /nowhere.json',
    );
    expect(() => readOnDemandPrices(import.meta.filename, '--on-demand-prices')).toThrow(
      'incident.test.ts is not valid JSON: at line 1, column 1',
    );
  });
});
