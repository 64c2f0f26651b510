import { statusJson, statusText } from '@synkti/cli/test/internals';
import { parseAnswers } from '@synkti/core/relay/recent';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { opsNode, view } from '../scene.ts';

const relays = (...ends: string[]) =>
  view(ends.map((end, slot) => opsNode(slot, 1, { answers: parseAnswers(`9 0 0 0 0${end}`) })));
const textOf = (...ends: string[]): string =>
  statusText(relays(...ends), { width: 80, colors: pc.createColors(false), all: false, endpoint: null }).replace(
    /\s+/g,
    ' ',
  );

it("shows the hit rate of the engines' caches, weighted by the tokens that each relay has seen", () => {
  expect(textOf(' 900 810', ' 100 10', '')).toContain('Cache hit rate of the engines: 82%');
  expect(statusJson(relays(' 900 0')).cacheHitPercent).toBe(0);
});

it('says which relays use the load balancer, and why', () => {
  const text = textOf(' 0 0 unlisted', ' 0 0 unreachable', ' 0 0 unreachable');
  expect(text).toMatch(/1 relay uses the load balancer.*synkti logs i-\w+ --workload relay/);
  expect(text).toMatch(/2 relays use the load balancer.*security groups/);
});

it('says nothing about a relay without affinity', () => {
  expect(textOf('', '', '') + JSON.stringify(statusJson(relays('')))).not.toMatch(/affinity|cache/i);
});
