import { join } from 'node:path';
import { Run } from '@synkti/cli/test/spawn';
import { expect, it, onTestFinished } from 'vitest';

it('rehearses a cluster without a port, runs a job against it, and fails for a worker that was killed', async () => {
  const app = `node ${join(import.meta.dirname, 'workers-app.mjs')}`;
  const job = 'echo "$SYNKTI_OUTPUT_Greeting to $SYNKTI_NODE_IPS"; sleep 2';
  const run = new Run(['rehearse', '--app', app, '--interrupt', '1@0s', '--run', job, '--verbose'], { STUBBORN: '1' });
  onTestFinished(() => run.cleanUp());
  const { code, out, err } = await run.ended;
  const text = out.replaceAll(/\s+/g, ' ');
  expect(code, out + err).toBe(1);
  expect(text).toContain('all 2 nodes are ready');
  expect(text).toMatch(/job: hello to 127[\d.]+,127[\d.]+ /);
  expect(text).toMatch(/PASS Your job exits with code 0:? ran for [\d.]+ s, during 1 of 1 node loss/);
  expect(text).toContain('PASS Every lost node is replaced');
  expect(text).toMatch(
    /1 of 2 killed - the workload stubborn was killed [\d.]+ s after its stop signal.*--notice 120s/,
  );
  expect(text).toMatch(/1 of \d+ checks failed/);
});

it('fails for workers below a shell that have no handler or crash, and warns if it cannot tell', async () => {
  const app = `node ${join(import.meta.dirname, 'workers-app.mjs')}`;
  const run = new Run(['rehearse', '--app', app, '--interrupt', '1@0s'], { BELOW_SHELLS: '1' });
  onTestFinished(() => run.cleanUp());
  const { code, out, err } = await run.ended;
  const text = out.replaceAll(/\s+/g, ' ');
  expect(code, out + err).toBe(1);
  expect(text).toContain('2 of 4 did not finish');
  expect(text).toContain('ended the workload careless at once (node has no handler for SIGTERM');
  expect(text).toContain('the workload crashing exited with code 3');
  expect(text.match(/The workload \w+ ended within/g)).toEqual(['The workload unclear ended within']);
});
