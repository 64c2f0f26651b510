/** Scenes of `synkti ui` for tests and benchmarks. */

import type { Report } from '@synkti/client/incidents';
import { idOf, NOW_MS, opsNode, view } from '@synkti/client/test/scene';
import type { ClusterView } from '@synkti/client/view';
import { beginStep, endStep, startDrainSteps } from '@synkti/core/drain/steps';
import { slotLaunchOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import type { Picture } from '../src/picture.ts';
import type { ClusterHistory } from '../src/source/history.ts';
import { type PageState, pictureOf } from '../src/source/picture.ts';

export const around: Omit<PageState, 'view' | 'removedNodes' | 'losses' | 'lines' | 'healthy'> = {
  tasks: null,
  board: null,
  traffic: null,
  everyMs: 10_000,
  trouble: null,
  endpoint: null,
  flags: { cluster: 'web', region: 'us-east-1' },
};

export const pictureIn = (history: ClusterHistory, change: Partial<PageState> = {}): Picture =>
  pictureOf({ ...history.state, ...around, ...change }, NOW_MS);

/** The report of the first node of a slot. It stopped three seconds after the notice. */
export function reportOf(slot: number, detectedMs: number, change: Partial<Report> = {}): Report {
  const at = wallMs(detectedMs);
  const empty = startDrainSteps(idOf(slot), slotLaunchOf(slot), 'interruption', at, wallMs(detectedMs + 120_000));
  const stopping = beginStep(empty, 'stop', wallMs(detectedMs + 1_000), 12_000);
  const drainSteps = endStep(stopping, 'stop', wallMs(detectedMs + 3_000), 'done');
  const node = { zone: 'us-east-1a', instanceType: 'm7g.large', lifecycle: 'spot' } as const;
  return { ...drainSteps, ...node, writtenBy: 'node', ...change };
}

/** A cluster of this size in two zones, with one draining and one unhealthy node. */
export function clusterOf(size: number, atMs = NOW_MS): ClusterView {
  const nodes = Array.from({ length: size }, (_, slot) =>
    opsNode(slot, 1, {
      zone: slot % 2 === 0 ? 'us-east-1a' : 'us-east-1b',
      ...(slot === 3 ? { phase: 'draining' } : {}),
    }),
  );
  return view(nodes, { atMs }, { desired: size });
}
