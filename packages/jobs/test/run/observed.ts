/** Runs a planned task as a node would, but without a cluster: from its archive, and without the variables of the shell. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { unzip } from '@synkti/aws/zip';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { diagnose } from '../../src/run/diagnosis/diagnose.ts';
import { observedRefusal } from '../../src/run/inputs/left-out.ts';
import type { RunPlan } from '../../src/run/plan.ts';
import { folderWith } from './planned.ts';

export function runPlanned(plan: RunPlan) {
  const { work, environment } = plan.task;
  const entries = unzip(plan.submission.folders[0]?.body ?? Buffer.of());
  const home = folderWith(Object.fromEntries(entries.map(({ path, bytes }) => [`work/${path}`, Buffer.from(bytes)])));
  const [cwd, marker] = [join(home, 'work'), join(home, 'marker')];
  mkdirSync(marker);
  const env = { PATH: process.env.PATH, HOME: cwd, SYNKTI_RESULT_FILE: join(marker, 'result.json'), ...environment };
  const [program = '', ...words] = work.kind === 'process' ? work.command : [];
  const { status, stdout, stderr } = spawnSync(program, words, { cwd, env, encoding: 'utf8' });
  const missed = observedRefusal(plan.leftOut, stderr)?.refusal?.without;
  const advice = () => diagnose(plan, { state: 'failed', tail: stderr } as Lease);
  return { status, stdout, stderr, marker, missed, advice };
}
