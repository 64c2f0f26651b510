/** Nodes of the previous release must read the specs of this one, or an update replaces none of them. */

import { NEEDS_HISTORY } from '@synkti/testing/releases';
import { Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import * as current from '../formats/core.ts';
import { earlierRelease } from '../formats/release.ts';
import { EXAMPLES } from './examples.ts';
import { deployed } from './resolve.ts';
import { newApp } from './synth.ts';

it.each(Object.entries(EXAMPLES))('reads the spec of the example %s', NEEDS_HISTORY, async (_name, make) => {
  const earlier = await earlierRelease();
  const { Resources } = Template.fromStack(Stack.of(make(newApp()))).toJSON();
  const specs = Object.values<{ readonly Properties: { readonly Name?: string; readonly Value: unknown } }>(Resources)
    .filter(({ Properties }) => /^\/synkti\/.*\/spec$/.test(Properties?.Name ?? ''))
    .map(({ Properties }) => deployed(Properties.Value, Resources));
  expect(specs).toHaveLength(1);
  for (const text of specs) {
    const [now, old] = [current, earlier].map(({ parseSpec, wantedRevision }) => {
      const parsed = parseSpec(text);
      return parsed.ok ? wantedRevision(parsed.value) : parsed.error;
    });
    expect(old).toBe(now);
  }
});
