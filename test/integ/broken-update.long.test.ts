import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Run } from '@synkti/cli/test/spawn';
import { findBundles } from '@synkti/rehearsal/command';
import { Duration } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { FileSource, Workload } from '../../lib/index.ts';
import { synthesizeCluster } from './template.ts';

it.concurrent('reports a new version that never becomes healthy, also if EC2 interrupts the node that updates', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'broken-update-'));
  const synthesize = (name: string, command: string[]): string =>
    synthesizeCluster(
      join(folder, name),
      { desired: 2 },
      Workload.process({ command, port: 8080, healthCheck: { path: '/' } }),
    );
  const former = synthesize('former', [process.execPath, findBundles().exampleService, '/']);
  const current = synthesize('current', [process.execPath, '-e', 'console.log("no configuration"); process.exit(3)']);
  const scenario = ['--wait', '20s', '--interrupt', '0@4s', '--rebalance', '1@10m'];
  const run = new Run(['rehearse', '--template', current, '--upgrade-from', former, ...scenario]);
  const { code, out, err } = await run.ended;
  await run.cleanUp();
  rmSync(folder, { recursive: true });
  expect(code, out + err).toBe(1);
  // The report does not wait for the last action.
  expect(out).toContain('the update has stopped: 1 action skipped');
  const [, reason = ''] = /FAIL {2}The current app replaces all nodes([\s\S]*?)\n[A-Z]/.exec(out) ?? [];
  expect(reason.replace(/\s+/g, ' ')).toMatch(
    /did not become healthy: the service exited \d+ times by itself, last: the process exited with code 3/,
  );
  expect(out).toMatch(/^Last lines of i-\w+\/state\/logs\/\w+\.log:\nno configuration$/m);
});

const server = (status: number): string => `
  const answer = (_, response) => response.writeHead(${status}).end();
  require('node:http').createServer({ keepAliveTimeout: 75_000 }, answer).listen(process.env.PORT, process.env.HOST);`;

// Each release has its own files, so the replacement of a good node needs the permissions of the former deployment.
it.concurrent.each([
  {
    what: 'exits at its start',
    program: 'console.log("missing setting"); process.exit(1);',
    health: { healthCheck: { path: '/' } },
    reason: /The workload \w+ exited \d+ times in a row/,
    log: 'missing setting',
  },
  {
    what: 'answers 500, and only the load balancer checks it',
    program: `console.log("listening"); ${server(500)}`,
    health: {},
    reason: /The load balancer has not called the workload \w+ healthy .*500/,
    log: 'listening',
  },
])(
  'rolls back a release that $what, while EC2 interrupts all good nodes',
  { timeout: 600_000 },
  async ({ program, health, reason, log }) => {
    const folder = mkdtempSync(join(tmpdir(), 'bad-release-'));
    function synthesize(name: string, text: string): string {
      const source = join(folder, name, 'program');
      mkdirSync(source, { recursive: true });
      writeFileSync(join(source, 'server.cjs'), text);
      const files = [{ source: FileSource.asset(source), path: '/opt/shop' }];
      const workload = Workload.process({
        command: [process.execPath, '/opt/shop/server.cjs'],
        port: 8080,
        files,
        ...health,
      });
      // The version fails only after two nodes have had this time.
      synthesizeCluster(join(folder, name), { desired: 2 }, workload, { bootTimeout: Duration.seconds(400) });
      return join(folder, name, 'cdk.out');
    }
    const [former, current] = [synthesize('former', server(200)), synthesize('current', program)];
    const interruptions = ['--interrupt', '1@4s', '--interrupt', '0@45s'];
    const run = new Run(['rehearse', '--app', current, '--upgrade-from', former, ...interruptions]);
    const { code, out, err } = await run.ended;
    await run.cleanUp();
    rmSync(folder, { recursive: true });
    const report = out.replace(/\s+/g, ' ');
    expect(code, out + err).toBe(1);
    const failures = (out.match(/^FAIL .*/gm) ?? []).filter((line) => !line.includes('without errors of its own'));
    expect(failures, out).toEqual([expect.stringContaining('The current app replaces all nodes')]);
    expect(report).toContain('rolled back, 2 of 2 slots on the former version');
    expect(report).toMatch(/the deployment failed: .*No node stayed healthy with the new version/);
    expect(report).toMatch(reason);
    expect(report).toMatch(/Requests: \d+ sent( \(.*?\))?, 0 failed/);
    expect(report).not.toMatch(/(actions?|is) skipped|The rollback failed/);
    expect(out).toMatch(new RegExp(`^Last lines of .*\\n${log}$`, 'm'));
  },
);
