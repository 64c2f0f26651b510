import { statusJson, statusText } from '@synkti/cli/test/internals';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';
import { completeCommands } from '../../src/cluster/suggestions.ts';
import type { OpsNode } from '../../src/view/answers.ts';
import { diagnose } from '../../src/view/diagnosis.ts';
import type { ClusterView } from '../../src/view/view.ts';
import { idOf, kinds, opsNode, target, view } from '../scene.ts';

const suggest = (text: string): string => completeCommands(text, { endpoint: 'http://127.0.0.1:4566' }, {});
const linesOf = (seen: ClusterView, all = false): string[] =>
  statusText(seen, { width: 80, colors: pc.createColors(false), all, endpoint: null, suggest }).split('\n');
const CHECK = 'GET /health on port 8080: status 500';

function outage(changes: readonly Partial<OpsNode>[]): ClusterView {
  const nodes = changes.map((change, slot) => opsNode(slot, 1, { failedCheck: CHECK, ...change }));
  const targets = nodes.flatMap((node) => (node.phase === null ? [] : target(node, 'unhealthy', 'Target.Timeout')));
  return view(nodes, { groups: [{ arn: TARGET_GROUP, targets }] }, { desired: nodes.length });
}

describe('the status of an outage', () => {
  it('starts with one cause and one command, and fits 80 by 24', () => {
    const seen = outage([...Array(5).fill({}), { failedCheck: CHECK.replace('8080', '8081') }]);
    const lines = linesOf(seen);
    expect(lines.slice(3, 7).map((line) => line.replace(/ +/g, ' '))).toEqual([
      'Down: None of the 6 slots serves.',
      'Down: Slots 0, 1, 2, 3, 4, 5: Not healthy: GET /health on port 8080: status',
      ' 500. To see why, run:',
      expect.stringContaining(` synkti logs ${idOf(0)} --workload api`),
    ]);
    expect(lines.length).toBeLessThanOrEqual(24);
    expect(lines.join('\n')).not.toMatch(/POOL|,:/);
    expect(linesOf(seen, true).join('\n')).toContain('POOL');
    // Scripts still get an issue for each node.
    const commands = statusJson(seen, suggest).issues.flatMap(({ command }) => command ?? []);
    expect(commands).toEqual(seen.slots.map(({ slot }) => suggest(`synkti logs ${idOf(slot)} --workload api`)));
  });

  it('names a crash loop instead of the health check that it fails, and keeps different causes apart', () => {
    const { issues } = outage([{ crashLoop: 'web' }, {}, { crashLoop: 'web' }]);
    expect(diagnose(issues).slice(1, 3)).toEqual([
      {
        level: 'down',
        text: 'Slots 0, 2: The agent restarts web again and again.',
        command: `synkti logs ${idOf(0)} --workload web`,
      },
      {
        level: 'down',
        text: `Slot 1 (${idOf(1)}): Not healthy: ${CHECK}.`,
        command: `synkti logs ${idOf(1)} --workload api`,
      },
    ]);
  });

  it('names a failed pull, although other nodes serve', () => {
    const pulling = {
      phase: null,
      failedCheck: 'cannot pull the image shop:1: not found',
      launchTimeMs: view([]).atMs,
    };
    const { issues } = view([opsNode(0), opsNode(1, 1, pulling)], {}, { desired: 2 });
    const cause = 'No image: cannot pull the image shop:1: not found.';
    expect(issues).toContainEqual(expect.objectContaining({ kind: 'unhealthy', cause, command: 'synkti doctor' }));
  });

  it('counts a node that is not healthy yet only while nothing serves', () => {
    const booting = { phase: null, failedCheck: CHECK, launchTimeMs: view([]).atMs };
    const levelIn = ({ issues }: ClusterView) => diagnose(issues).find(({ text }) => text.includes(CHECK))?.level;
    expect(levelIn(outage([booting, booting]))).toBe('down');
    expect(levelIn(view([opsNode(0), opsNode(1, 1, booting)], {}, { desired: 2 }))).toBe('waiting');
  });
});

describe('a broken zone', () => {
  const pools = ['a', 'b'].map((id) => ({ instanceType: 'm7g.large', zone: `us-east-1${id}`, subnetId: id }));
  const spec = { desired: 2, launch: { ...specOf().launch, pools } };
  const failed = { state: 'terminated', endReason: 'Client.InstanceInitiatedShutdown', phase: null } as const;
  const nodes = [opsNode(0), opsNode(1, 1, { ...failed, zone: 'us-east-1b' }), opsNode(1, 2)];

  it('is named, instead of the imbalance that it causes', () => {
    const seen = view(nodes, {}, spec);
    expect(linesOf(seen)).toContain('Nodes per zone: 2 in 1a, 0 in 1b (a node failed)');
    expect(seen.issues.find(({ kind }) => kind === 'broken-zone')?.text).toContain(
      `New nodes avoid us-east-1b, because ${idOf(1)} ended there`,
    );
    expect(kinds(seen)).not.toContain('unbalanced');
  });

  it.each([
    ['drained', 'synkti logs'],
    ['draining', 'aws ec2 get-console-output --instance-id'],
  ] as const)('advises a final log only after a whole drain: %s', (phase, command) => {
    const sick = opsNode(1, 1, { ...failed, phase, failedCheck: CHECK, zone: 'us-east-1b' });
    const { issues } = view([opsNode(0), sick, opsNode(1, 2)], {}, spec);
    expect(issues.find(({ kind }) => kind === 'broken-zone')?.text).toContain(`For its log: ${command} ${idOf(1)}`);
  });

  it.each([
    ['a later node serves in it', opsNode(0, 2, { zone: 'us-east-1b', launchTimeMs: view([]).atMs })],
    ['nodes fail in all zones', opsNode(0, 2, { ...failed, launchTimeMs: view([]).atMs })],
  ])('is not named if %s', (_, node) => expect(kinds(view([...nodes, node], {}, spec))).not.toContain('broken-zone'));
});
