/** Measures the steps of a web node's boot, from the traces that they have left on the node. */
import type { OpsNode } from '@synkti/client/view';
import { onNode } from './faults.ts';
import type { TestRun } from './test-run.ts';

/** programs/requests.ts sends this, and nginx logs it. */
const USER_AGENT = 'synkti-end-to-end';

const inLog = (text: string): string =>
  `date +%s.%N -d "$(docker logs --timestamps "$container" 2>&1 | grep -m 1 -F ${text} | cut -d ' ' -f 1 | grep . || echo never)"`;

/** Each command prints when its step ended, in Unix seconds. lib/node/user-data.ts creates the files. */
const STEPS: Readonly<Record<string, string>> = {
  'starts its kernel': "awk '/^btime/ { print $2 }' /proc/stat",
  'starts its boot script': 'stat -c %.3W /opt/synkti',
  'has installed its packages': 'stat -c %.3Y /usr/local/bin/synkti-node',
  'has started Docker and downloaded its agent': 'stat -c %.3Y /etc/systemd/system/synkti.service',
  'has pulled its image': 'stat -c %.3Y /opt/synkti/prepared',
  'has started its container':
    'date +%s.%N -d "$(docker inspect --format \'{{.State.StartedAt}}\' "$container" || echo never)"',
  "gets its agent's first check": inLog('synkti-health'),
  "gets the load balancer's first check": inLog('ELB-HealthChecker'),
  'gets its first request': inLog(USER_AGENT),
};

export const BOOT_TIMES_SCRIPT = [
  'exec 2>/dev/null',
  'container=$(docker ps --quiet --latest)',
  ...Object.values(STEPS).map((command) => `echo "$(${command})"`),
].join('\n');

/** Returns the time from the launch to the end of each step that the script has found. */
export function bootTimesIn(output: string, launchTimeMs: number): [step: string, ms: number][] {
  const lines = output.split('\n');
  const times = Object.keys(STEPS).map((step, at): [string, number] => [
    step,
    1_000 * Number(lines[at]) - launchTimeMs,
  ]);
  return times.filter(([, ms]) => ms >= 0);
}

/** The times are only reported, so a node that cannot tell them fails no check. */
export async function measureBoot(test: TestRun, { instanceId, launchTimeMs }: OpsNode): Promise<void> {
  const output = await onNode(test, instanceId, BOOT_TIMES_SCRIPT).catch(() => '');
  for (const [step, ms] of bootTimesIn(output, launchTimeMs))
    test.measure(`After its launch, a web node ${step}`, ms, null);
}
