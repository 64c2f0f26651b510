/**
 * A user runs two drills: one with a URL, and one with the metrics of the load balancer. This journey runs on the cluster of
 * operations.ts, whose service fails each request for `/broken`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DrillRecord } from '@synkti/cli/test/internals';
import { check, REHEARSED, type User } from './shell.ts';

function requestCheck(user: User, folder: string) {
  const name = readdirSync(join(user.folder, folder)).find((one) => one.endsWith('.json')) ?? '';
  const { checks, requests }: DrillRecord = JSON.parse(readFileSync(join(user.folder, folder, name), 'utf8'));
  return { ...requests, state: checks.find(({ id }) => id === 'no-failed-request')?.state };
}

/** @param shown the output of the rehearsal */
export async function runDrills(user: User, shown: string): Promise<void> {
  const url = new URL(/^Service: +(\S+)/m.exec(shown)?.[1] ?? '');
  const drill = (flags: string): string => `synkti drill --yes --force ${flags}`;

  const refused = user.shell(drill(`--url ${url.origin}/broken`), { codes: [2] });
  check(/status 500.*No node was interrupted/.test(refused), 'a drill needs a URL that works', refused);

  const output = user.shell(drill(`--node 0 --url ${url} --output sent`), REHEARSED);
  const sent = requestCheck(user, 'sent');
  check(sent.state === 'pass' && Number(sent.sent) > 0, 'no request to the URL fails', output);

  const running = user.start(drill('--node 1 --output counted'));
  await running.shows(/Experiment \S+ started/);
  // More errors than the single earlier one can explain.
  for (let i = 0; i < 20; i++) await fetch(`${url.origin}/broken`);
  const ended = await running.ended;
  const counted = requestCheck(user, 'counted');
  const isFound = ended.code === 1 && counted.state === 'fail' && Number(counted.failed) >= 20;
  check(isFound && counted.source === 'CloudWatch', 'the metrics show the failed requests', ended.output);
}
