import { Run } from '@synkti/cli/test/spawn';
import { expect, it, onTestFinished } from 'vitest';

it('says why actions are skipped when the run is ended on the page', { timeout: 180_000 }, async () => {
  const run = new Run(['rehearse', '--ui', '--nodes', '2', '--interrupt', '0@10m']);
  onTestFinished(() => run.cleanUp());
  await run.shows('requests/s go');
  const page = new URL(/http:\/\/127\.0\.0\.1:\d+\/#\S+/.exec(run.out + run.err)?.[0] ?? '');
  const headers = { origin: page.origin, 'content-type': 'application/json', 'x-synkti-token': page.hash.slice(1) };
  const end = () => fetch(`${page.origin}/act`, { method: 'POST', headers, body: '{"act":"end"}' });
  // The page refuses actions until the scenario has started.
  await expect.poll(async () => (await end()).ok, { timeout: 10_000 }).toBe(true);
  const events = await fetch(`${page.origin}/events`, { headers });
  let told = '';
  for await (const text of events.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    told += text;
    if (told.includes('The rehearsal is ending.')) break;
  }
  expect(told).toContain('The rehearsal is ending.');
  expect(told).not.toContain(page.hash.slice(1));
  await run.shows('1 action skipped');
  run.child.kill('SIGINT');
  expect((await run.ended).out).toContain('the run was ended on the page: 1 action skipped');
});
