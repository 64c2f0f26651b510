import { specOf } from '@synkti/core/test/fixtures';
import { bootReportIn } from '@synkti/core/text/boot-report';
import { expect, it, vi } from 'vitest';
import { readBootFailures } from '../../src/view/read.ts';
import { idOf, opsNode, view } from '../scene.ts';

const CONSOLE =
  '[  12.3] cloud-init[9]: x\r\nsynkti: This node cannot boot: useradd synkti failed\r\nPowering off.\r\n';
const broken = { state: 'terminated', endReason: 'Client.InstanceInitiatedShutdown', phase: null } as const;

it('shows why the last nodes of a slot could not boot', async () => {
  const asked: unknown[] = [];
  const send = async ({ input }: { input: unknown }) => {
    asked.push(input);
    return { Output: Buffer.from(CONSOLE).toString('base64') };
  };
  const nodes = [
    opsNode(0),
    opsNode(1, 1, { ...broken, launchTimeMs: 1 }),
    opsNode(1, 2, { ...broken, launchTimeMs: 2 }),
  ];
  const session = { client: async () => ({ send }) } as unknown as Parameters<typeof readBootFailures>[0];
  const bootFailures = await readBootFailures(session, specOf({ desired: 2 }), nodes);
  expect(asked).toEqual([{ InstanceId: idOf(1, 2) }]);
  expect(view(nodes, { bootFailures }).issues).toContainEqual(
    expect.objectContaining({
      kind: 'boot-failure',
      text: 'The last 2 nodes of slot 1 ended before they served. This node cannot boot: useradd synkti failed',
    }),
  );
  expect(await readBootFailures(session, specOf({ desired: 1 }), nodes)).toEqual([]);
});

it('names the command for a console without a reason', () => {
  expect(bootReportIn('Powering off.')).toBe(null);
  const bootFailures = [{ slot: 0, count: 1, instanceId: 'i-1', reason: null }];
  expect(view([], { bootFailures }).issues.map(({ text }) => text)).toContain(
    'The last node of slot 0 ended before it served. For its console: aws ec2 get-console-output --instance-id i-1',
  );
});

it.each([
  ['Client.InvalidKMSKey.InvalidState', /reason is Client\.InvalidKMSKey\.InvalidState\. .*machine\.volumeKey/, 0],
  ['Client.InternalError', /reason is Client\.InternalError\. .*machine\.volumeKey/, 0],
  ['Server.InternalError', /reason is Server\.InternalError\.$/, 1],
])('shows the end reason %s of a node with an empty console', async (endReason, text, consoles) => {
  const send = vi.fn(async () => ({}));
  const session = { client: async () => ({ send }) } as unknown as Parameters<typeof readBootFailures>[0];
  const nodes = [opsNode(0, 1, { ...broken, endReason })];
  const bootFailures = await readBootFailures(session, specOf({ desired: 1 }), nodes);
  const issue = view(nodes, { bootFailures }).issues.find(({ kind }) => kind === 'boot-failure');
  expect(issue?.text).toMatch(text);
  expect([send.mock.calls.length, JSON.stringify(issue).includes('get-console-output')]).toEqual([
    consoles,
    consoles > 0,
  ]);
});
