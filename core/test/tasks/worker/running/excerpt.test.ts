import { answerFor } from '@synkti/aws/tasks/state-result';
import { describe, expect, it } from 'vitest';
import { excerptOf, withoutSecrets } from '../../../../tasks/queue/reports/excerpt.ts';
import { MAX_TAIL } from '../../../../tasks/queue/task.ts';
import { Scene } from '../scene.ts';

function fail(scene: Scene, tail: string, maskedTail: string): void {
  const end = { exitCode: 139, signal: null, problem: null, tail, maskedTail, longLog: false };
  scene.send({ type: 'task-ended', ...scene.execution, ...end });
  scene.pass(1);
}

const NODE_LINE = 'Exit code 139 usually means that the signal SIGSEGV ended the task.\n';

describe('the excerpt of a lease', () => {
  it('has the lines of the node, and no secret, while the tail stays exact', async () => {
    const scene = new Scene({ retries: 0 });
    fail(scene, 'with hunter22', 'with ***');
    expect(scene.lease.tail).toBe(`with hunter22\n${NODE_LINE}`);
    expect(excerptOf(scene.lease)).toBe(`with ***\n${NODE_LINE}`);
    const answer = await answerFor(null as never, scene.lease, 0);
    expect(JSON.stringify([answer, withoutSecrets(scene.lease)]).match(/with \S{3}/g)).toEqual([
      'with exi',
      'with ***',
      'with ***',
    ]);
  });

  it('has no rest of a secret whose start a line of the node has pushed out', () => {
    const scene = new Scene({ retries: 0 });
    const [before, after] = ['<'.repeat(NODE_LINE.length - 3), '>'.repeat(MAX_TAIL - NODE_LINE.length - 5)];
    fail(scene, `${before}hunter22${after}`, `${before}***${after}`);
    expect(scene.lease.tail).toMatch(/^er22>/);
    expect(excerptOf(scene.lease)).toMatch(/^<*\**>+\nExit code 139/);
  });

  it('is absent if the program has printed no secret', () => {
    const scene = new Scene({ retries: 0 });
    fail(scene, 'plain\n', 'plain\n');
    expect(scene.lease).not.toHaveProperty('excerpt');
    expect(excerptOf(scene.lease)).toBe(`plain\n${NODE_LINE}`);
  });

  it('is empty once a node that does not know it has replaced the tail', () => {
    const scene = new Scene({ retries: 0 });
    fail(scene, 'with hunter22', 'with ***');
    expect(excerptOf({ ...scene.lease, tail: 'again with hunter22' })).toBe('');
  });
});
