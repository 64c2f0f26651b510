import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createLog } from '@synkti/agent/base/log';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { readBrokenInvariants } from '../../src/checks/invariants.ts';
import { goodEvents, timelineOf } from '../story.ts';

describe('a broken invariant in a rehearsal', () => {
  let runDir = '';
  beforeEach(() => {
    runDir = mkdtempSync(join(tmpdir(), 'invariants-'));
  });
  afterEach(() => rmSync(runDir, { recursive: true }));

  function append(file: string, text: string): void {
    mkdirSync(dirname(join(runDir, file)), { recursive: true });
    appendFileSync(join(runDir, file), text);
  }
  const agentLog = (file: string) => createLog('info', { write: (line) => append(file, line) });
  const report = () => evaluateRehearsal(timelineOf(goodEvents(), { brokenInvariants: readBrokenInvariants(runDir) }));

  it('fails the run, with each statement once and who logged it', () => {
    agentLog('i-a/agent.log').write('error', 'invariant-broken', { statement: 'A lease has a holder.' });
    agentLog('i-b/agent.log.1').write('error', 'invariant-broken', { statement: 'A lease has a holder.' });
    const line = { level: 'ERROR', message: 'invariant-broken', statement: 'A slot has a record.' };
    append('lambda/Reconciler.log', `START RequestId: 1\n${JSON.stringify(line)}\n`);
    const { passed, checks } = report();
    expect(passed).toBe(false);
    expect(checks.filter(({ state }) => state === 'fail')).toMatchObject([
      {
        id: 'invariants-hold',
        because: [
          'i-a and 1 other logged a broken invariant, which is a bug in Synkti: A lease has a holder.',
          'Reconciler logged a broken invariant, which is a bug in Synkti: A slot has a record.',
        ],
      },
    ]);
  });

  it('adds no check if the logs only mention the code', () => {
    agentLog('i-a/agent.log').write('error', 'workload-exited', { why: 'invariant-broken' });
    append('i-a/agent.log', 'invariant-broken\n');
    const { passed, checks } = report();
    expect(passed).toBe(true);
    expect(checks.map(({ id }) => id)).not.toContain('invariants-hold');
  });
});
