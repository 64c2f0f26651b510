import { Run } from '@synkti/cli/test/spawn';
import { afterAll, describe, expect, it } from 'vitest';

const runs: Run[] = [];
afterAll(async () => {
  for (const run of runs) await run.cleanUp();
});

function start(nodes: number, ...args: readonly string[]): Run {
  const run = new Run(['rehearse', '--nodes', String(nodes), '--rate', '30', ...args]);
  runs.push(run);
  return run;
}

const NOTHING = { files: [], processes: [] };

describe('synkti rehearse', () => {
  it.concurrent('reports failed checks and exits with code 1', async () => {
    const server = `require('http').createServer((q, r) => r.writeHead(q.url === '/health' ? 200 : 500).end())`;
    const program = `node -e "${server}.listen(process.env.PORT, process.env.HOST)"`;
    const run = start(2, '--workload', program, '--partition', '0|1@0s+1s');
    const { code, out } = await run.ended;
    expect(code, out).toBe(1);
    expect(out).toMatch(
      /FAIL {2}The service runs without errors of its own\n +0 exits, \d+ of \d+ requests failed because of it/,
    );
    expect(out).toContain('the service returned status 500');
    expect(run.leftovers()).toEqual(NOTHING);
  });

  it.concurrent('stops after Ctrl-C, also through npx, and removes everything', async () => {
    const run = start(2, '--interrupt', '0@1s');
    await run.shows('interruption notice, ');
    run.child.kill('SIGINT');
    await new Promise((resolve) => setTimeout(resolve, 20));
    run.child.kill('SIGINT');
    const { code, out } = await run.ended;
    expect(code).toBe(130);
    expect(out).toContain('Canceled');
    expect(run.leftovers()).toEqual(NOTHING);
  });

  it.concurrent('removes everything after a second Ctrl-C', async () => {
    const run = start(2);
    await run.shows('all 2 nodes serve');
    run.child.kill('SIGTERM');
    run.child.kill('SIGINT');
    expect((await run.ended).code).toBe(130);
    const giveUpAt = performance.now() + 120_000;
    const clean = (): boolean => run.leftovers().files.length + run.leftovers().processes.length === 0;
    while (!clean() && performance.now() < giveUpAt) await new Promise((resolve) => setTimeout(resolve, 100));
    expect(run.leftovers()).toEqual(NOTHING);
  });

  it.concurrent('stops when a workload does not become healthy, and shows its last log lines', async () => {
    const program = `node -e "console.log('no database here'); setInterval(() => {}, 1000)"`;
    const run = start(1, '--workload', program, '--wait', '9s');
    const { code, out } = await run.ended;
    expect(code).toBe(1);
    expect(out).toContain('Only 0 of 1 node was healthy after 9 s: GET /health on port 8080');
    expect(out).toMatch(/has taken\s+\d+\s+s\s+so\s+far.*use\s+--wait\s+18s/s);
    expect(out).toContain('no database here');
    expect(run.leftovers()).toEqual(NOTHING);
  });

  it.concurrent('keeps the emulator running with --keep until Ctrl-C', async () => {
    const run = start(2, '--keep', '--partition', '0|1@0s+1s');
    await run.shows('The cluster runs until you press Ctrl-C.');
    await run.shows('aws ssm get-parameter');
    const endpoint = /AWS endpoint: (http:\S+)/.exec(run.out)?.[1] ?? '';
    // An unsigned request shows that the endpoint runs and rejects it.
    expect((await fetch(endpoint)).status).toBe(403);
    const service = /Service: +(http:\S+)/.exec(run.out)?.[1] ?? '';
    expect(await (await fetch(service)).text()).toBe('ok');
    run.child.kill('SIGINT');
    expect((await run.ended).code, run.out).toBe(0);
    expect(run.leftovers()).toEqual(NOTHING);
  });

  it('measures failed requests only in the cluster that ignores the notice, with --compare', async () => {
    const { out } = await start(2, '--notice', '12s', '--interrupt', '1@0s', '--compare').ended;
    expect(out).toMatch(/^Nodes lost +1 +1\nFailed requests +0 of \d+ +[1-9]\d* of \d+$/m);
  });
});
