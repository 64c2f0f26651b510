import { expect, it } from 'vitest';
import { occupy, vacate } from '../../../tasks/program/stable-paths.ts';

it('drops a stale execution of the same task, but waits for another task with the same home', async () => {
  const events: string[] = [];
  const { signal } = new AbortController();
  const execution = (taskId: string, name: string) => ({ taskId, drop: async () => void events.push(`drop ${name}`) });
  const claim = (one: ReturnType<typeof execution>, name: string) =>
    occupy('/home', one, { signal, note: (text) => events.push(text), onClaimed: () => events.push(`claim ${name}`) });
  const [stale, current, continued] = [execution('a', '1'), execution('a', '2'), execution('b', '3')];
  await claim(stale, '1');
  await claim(current, '2');
  const waiting = claim(continued, '3');
  vacate('/home', current);
  await waiting;
  vacate('/home', continued);
  expect(events).toEqual([
    'claim 1',
    'claim 2',
    'drop 1',
    expect.stringContaining('waits for the end of a'),
    'claim 3',
  ]);
});
