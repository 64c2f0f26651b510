import { ModelS3 } from '@synkti/testing/model-s3';
import { describe, expect, it } from 'vitest';
import { openKey } from '../../../../tasks/queue/keys.ts';
import type { Lease, TaskSpec } from '../../../../tasks/queue/task.ts';
import type { WorkerEffect } from '../../../../tasks/worker/port.ts';
import { Bench, task } from '../bench.ts';

/** A node with a bucket. While `broken`, it cannot start tasks of this kind. */
class Node extends Bench {
  broken: TaskSpec['work']['kind'] | null = 'container';
  readonly runs: string[] = [];
  readonly health: string[] = [];
  readonly #bucket = new ModelS3(null, () => this.ctx().wallMs);

  constructor(specs: readonly TaskSpec[]) {
    super();
    this.replaceQueue(specs);
  }

  /** Other nodes complete all tasks, and new ones follow. */
  replaceQueue(specs: readonly TaskSpec[]): void {
    for (const key of this.#bucket.under('')) this.#bucket.remove('', key);
    for (const spec of specs) this.#bucket.put('', openKey(spec), JSON.stringify(spec));
  }

  #act(effect: WorkerEffect): void {
    if (effect.type === 'health') this.health.push(effect.health);
    if (effect.type === 'store') {
      const outcome = this.#bucket.carryOut('', effect.call);
      this.send({ type: 'stored', id: effect.id, outcome });
    }
    if (effect.type !== 'run-task') return;
    const { spec, fencingToken } = effect;
    this.runs.push(spec.id);
    const of = { task: `${spec.id}.1`, fencingToken };
    const isNodeProblem = spec.work.kind === this.broken;
    if (!isNodeProblem) this.send({ type: 'task-started', ...of });
    const end = isNodeProblem ? { exitCode: null, problem: 'the disk is full' } : { exitCode: 0, problem: null };
    this.send({ type: 'task-ended', ...of, ...end, isNodeProblem, signal: null, tail: '', longLog: false });
  }

  /** Returns the tasks that ran in this time. */
  live(seconds: number, step = 1): string[] {
    const before = this.runs.length;
    for (let i = 0; i < seconds; i += step) {
      this.pass(step * 1_000);
      while (this.effects.length > 0) for (const effect of this.effects.splice(0)) this.#act(effect);
    }
    return this.runs.slice(before);
  }

  leaseContents = (): Lease[] =>
    [...this.#bucket.objects].flatMap(([key, { body }]) => (key.startsWith('tasks/lease/') ? [JSON.parse(body)] : []));
}

const container = (id: string) => task(id, { work: { kind: 'container', image: 'a', args: [], gpus: 0 }, retries: 0 });

describe('a node that cannot run tasks', () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f'];

  it('pauses after three different tasks, does not count their failures, and continues when one starts', () => {
    const node = new Node(names.map(container));
    expect(node.live(10)).toHaveLength(4);
    expect(node.health).toEqual(['unhealthy']);
    // The pauses take 10, 20, 40, 80, 160, and 320 s, with one try after each.
    expect(node.live(600).length).toBeLessThanOrEqual(6);
    expect(new Set(node.health)).toEqual(new Set(['unhealthy']));
    const leases = node.leaseContents().map(({ state, failures }) => `${state} ${failures}`);
    expect(new Set(leases)).toEqual(new Set(['free 0']));
    node.broken = null;
    expect(node.live(600).sort()).toEqual(names);
    expect(node.health.at(-1)).toBe('healthy');
  });

  it('is healthy again when it finds no task to try, until the next start fails', () => {
    const node = new Node(names.map(container));
    node.live(10);
    node.replaceQueue([]);
    node.live(60);
    expect(node.health).toEqual(['unhealthy']);
    node.live(20);
    expect(node.health).toEqual(['unhealthy', 'healthy']);
    node.replaceQueue([container('g')]);
    expect(node.live(120)).toContain('g');
    expect(node.health.at(-1)).toBe('unhealthy');
  });

  it('pauses although tasks of another kind start in between', () => {
    const node = new Node(names.map((id, at) => (at % 2 === 0 ? container(id) : task(id))));
    node.live(10);
    expect([node.runs.slice(0, 5), node.health]).toEqual([['a', 'b', 'c', 'd', 'e'], ['unhealthy']]);
  });

  it('does not pause because of a single task, and fails it after 20 attempts', () => {
    const node = new Node([container('a')]);
    node.live(60);
    expect(node.runs.length).toBeLessThanOrEqual(4);
    node.live(20_000, 20);
    expect([node.runs.length, node.health]).toEqual([20, []]);
  });
});
