import { statusJson, statusText } from '@synkti/cli/test/internals';
import { readNodeTags, TAG } from '@synkti/core/cloud/tags';
import { contextTag } from '@synkti/core/engine/context';
import { wallMs } from '@synkti/core/time';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { opsNode, view } from '../scene.ts';

function node(slot: number, instanceType: string, tokens: number, more: object = {}, workload = 'main') {
  const { context, answers } = readNodeTags({ [TAG.answers]: contextTag({ workload, tokens }) }, wallMs(0));
  expect(answers).toBeNull();
  return opsNode(slot, 1, { instanceType, context, templateVersion: null, ...more });
}

const SMALL = node(0, 'g6.xlarge', 24_576);

it('names the lengths that differ, and the flag that makes them equal, without an issue', () => {
  const nodes = [SMALL, node(1, 'g6e.xlarge', 40_960), node(2, 'g5.xlarge', 24_576)];
  const seen = view(nodes);
  const text = statusText(seen, { width: 80, colors: pc.createColors(false), all: false, endpoint: null });
  expect(text.replaceAll('\n', ' ')).toMatch(
    /Note: .*24576 tokens on g5.xlarge and g6.xlarge, 40960 tokens on g6e.xlarge\..* --max-model-len=24576 /,
  );
  const json = statusJson(seen);
  expect(json.notes).toHaveLength(1);
  expect(json.nodes.map(({ contextLength }) => contextLength)).toEqual([24_576, 40_960, 24_576]);
  expect(seen.issues).toEqual(view(nodes.map((one) => ({ ...one, context: null }))).issues);
});

it.each([
  ['has the same length', node(1, 'g6e.xlarge', 24_576)],
  ['drains', node(1, 'g6e.xlarge', 40_960, { phase: 'draining' })],
  ['is about to be updated', node(1, 'g6e.xlarge', 40_960, { workloads: 'earlier' })],
  ['runs another model', node(1, 'g6e.xlarge', 40_960, {}, 'other')],
  ['reports no length', opsNode(1)],
])('says nothing if the other node %s', (_, other) => {
  expect(statusJson(view([SMALL, other]))).not.toHaveProperty('notes');
});
