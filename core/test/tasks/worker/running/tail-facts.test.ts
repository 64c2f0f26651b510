import { lastLineInTail } from '@synkti/aws/tasks/result';
import { splitNodeLines } from '@synkti/jobs/reports';
import { describe, expect, it } from 'vitest';
import { withoutSecrets } from '../../../../tasks/queue/reports/excerpt.ts';
import { failureCause } from '../../../../tasks/queue/reports/failure-cause.ts';
import { factsOf } from '../../../../tasks/queue/reports/tail-facts.ts';
import { type Lease, MAX_TAIL } from '../../../../tasks/queue/task.ts';
import { Scene } from '../scene.ts';

function endedWith(...end: Parameters<Scene['exit']>): Lease {
  const scene = new Scene({ retries: 0 });
  scene.exit(...end);
  return scene.lease;
}

describe('the cause of a failure', () => {
  it.each([
    [null, { signal: 'SIGSEGV' }, 'SIGSEGV'],
    [137, {}, 'probably SIGKILL'],
    [137, { problem: 'any words', cause: 'out of memory' }, 'out of memory'],
    [137, { problem: 'any words' }, null],
    [1, { tail: 'the task used more than its memory of 512 MiB\n' }, null],
    [1, { tail: 'OSError: No space left on device\n' }, 'probably out of disk'],
  ] as const)('after exit code %s with %j is %s', (exitCode, more, cause) => {
    expect(failureCause(endedWith(exitCode, more))).toBe(cause);
  });

  it('comes with the changed file, and is not part of the lease that commands print', () => {
    const lease = endedWith(null, { problem: 'any words', cause: 'changed its data', changedFile: 'a/"b"' });
    expect(factsOf(lease)).toMatchObject({ cause: 'changed its data', changedFile: 'a/"b"' });
    expect(withoutSecrets(lease)).not.toHaveProperty('tailFacts');
  });

  it('is not that of an earlier execution once a node of 0.10.0 has replaced the tail', () => {
    const lease = endedWith(137, { problem: 'any words', cause: 'out of memory' });
    expect(failureCause({ ...lease, tail: 'ValueError\n' })).toBeNull();
    expect(failureCause({ ...lease, tail: 'The task reached its time limit of 1h.\n' })).toBe('time limit');
  });
});

describe("the node's lines in a tail", () => {
  const SIGNAL = 'Exit code 139 usually means that the signal SIGSEGV ended the task.\n';

  it.each([
    [139, { tail: 'open line' }, SIGNAL],
    [139, { tail: 'a'.repeat(MAX_TAIL) }, SIGNAL],
    [null, { tail: 'open line', problem: 'any words' }, 'any words\n'],
    [1, { tail: 'the setup exited with code 1\n' }, ''],
  ])('are told from those of the program (%#)', (exitCode, more, ofNode) => {
    expect(splitNodeLines(endedWith(exitCode, more))).toEqual({ ofNode, isOfSetup: false });
  });

  it('follow the output of a failed setup, also without facts', () => {
    const lease = endedWith(null, { tail: 'no\n', problem: 'the setup exited with code 3', isOfSetup: true });
    const expected = { ofNode: 'the setup exited with code 3\n', isOfSetup: true };
    expect([lease, withoutSecrets(lease)].map(splitNodeLines)).toEqual([expected, expected]);
  });

  it('are not the result', () => {
    const scene = new Scene({ output: 'out' });
    scene.exit(0, { tail: '[7]' });
    scene.send({ type: 'output-saved', ...scene.execution, files: 1, bytes: 1, note: 'Any words.' });
    expect(scene.lease.tail).toBe('[7]\nAny words.\n');
    expect(lastLineInTail(scene.lease).line).toBe('[7]');
  });
});
