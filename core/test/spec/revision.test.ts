import { describe, expect, it } from 'vitest';
import { isCurrent, isTemplateCurrent, revisionOf } from '../../spec/revision.ts';
import type { LaunchSpec } from '../../spec/spec.ts';
import { specOf } from '../fixtures.ts';

const launchOf = (launch: Partial<LaunchSpec>): LaunchSpec => ({ ...specOf().launch, ...launch });

describe('isTemplateCurrent for a node with another template version', () => {
  const node = { templateVersion: 6, templateDigest: 'a1' };

  it.each<readonly [string, Partial<LaunchSpec>, boolean]>([
    ['stays when only the machine image differs', { templateDigest: 'a1' }, true],
    ['is replaced when the app changed the template', { templateDigest: 'b2' }, false],
    ['is replaced when the update was requested', { templateDigest: 'a1', exactVersion: true }, false],
    ['is replaced when the spec has no digest', {}, false],
  ])('%s', (_what, launch, stays) => {
    const spec = specOf({ launch: launchOf({ templateVersion: 7, ...launch }) });
    expect(isCurrent(revisionOf(node, spec), spec)).toBe(stays);
    expect(isTemplateCurrent(node, spec.launch)).toBe(stays);
  });

  it('keeps the node when a deployment after a requested update has the same digest', () => {
    const launch = launchOf({ templateVersion: 8, templateDigest: 'a1' });
    expect(isTemplateCurrent({ templateVersion: 7, templateDigest: 'a1' }, launch)).toBe(true);
  });
});

it('replaces a node when the workloads changed', () => {
  const spec = specOf({ launch: launchOf({ templateVersion: 7, templateDigest: 'a1' }) });
  const [workload] = spec.workloads;
  const before = { workloads: workload === undefined ? [] : [{ ...workload, stopTimeoutMs: 1 }] };
  expect(isCurrent(revisionOf(spec.launch, before), spec)).toBe(false);
});
