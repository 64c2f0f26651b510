/** Collects all advice before a run, for `synkti run` and for the Python API. */
import type { Room } from '@synkti/aws/tasks/room';
import type { Cluster } from '@synkti/client';
import type { Advice } from '@synkti/client/terminal';
import { adviseOnSubmission } from '../tasks/submit/advice.ts';
import type { RunPlan } from './plan.ts';
import { privateIndexAdvice } from './private-index.ts';
import { otherPythonAdvice } from './python-version.ts';
import { timeZoneAdvice } from './time-zone.ts';
import { openAdvice, runsHere } from './waivers.ts';

export async function adviseOnRun(cluster: Cluster, room: Room, plan: RunPlan): Promise<Advice[]> {
  const all = [
    ...(await adviseOnSubmission(cluster, room, plan.submission)),
    ...plan.advice,
    ...otherPythonAdvice(cluster, plan.packages.expectedPython),
    ...(cluster.session.local ? [] : [...timeZoneAdvice(plan), ...privateIndexAdvice(plan, room.variables ?? [])]),
  ];
  return openAdvice(all, plan, runsHere(cluster.session));
}
