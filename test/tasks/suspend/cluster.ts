/** A bucket and any number of nodes for each test of a file. */

import { type Bucket, openBucket } from '@synkti/agent/test/tasks/world';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import { CRIU } from '@synkti/testing/programs';
import { afterEach, beforeEach } from 'vitest';
import { suspendTask, TestNode } from './node.ts';
import type { ProbeConfig } from './probe.ts';

export const NEEDS_CRIU = { tags: ['criu'], skip: CRIU === null };

const NOTE = /synkti: .*\n/g;

/** These let a program wait for `TestNode.allow`. */
const SHELL_PRELUDE = 'await() { echo "awaits $1"; until [ -e "/srv/task/work/$1" ]; do sleep 0.05; done; }\n';
const PYTHON_PRELUDE = `import os, sys, time
sys.stdout.reconfigure(line_buffering=True)
def wait(name):
    print("awaits", name)
    while not os.path.exists("/srv/task/work/" + name): time.sleep(0.05)
`;

/** Each task has its own ID, and so its own user, whose processes a node ends. Test files run at the same time. */
const newId = (): string => `task-${crypto.randomUUID()}`;
export const shell = (script: string, change?: Partial<TaskSpec>) =>
  suspendTask(newId(), ['sh', '-c', SHELL_PRELUDE + script], change);
export const python = (code: string, change?: Partial<TaskSpec>) =>
  suspendTask(newId(), ['python3', '-c', PYTHON_PRELUDE + code], change);

export function useCluster() {
  const nodes: TestNode[] = [];
  const cluster = {
    bucket: null as unknown as Bucket,
    async node(change: Partial<ProbeConfig> = {}): Promise<TestNode> {
      const node = await TestNode.start(cluster.bucket, change);
      nodes.push(node);
      return node;
    },
    /** Runs a task on a new node until it waits for this file. */
    async runUntil(spec: TaskSpec, name = 'go', change: Partial<ProbeConfig> = {}): Promise<TestNode> {
      const node = await cluster.node(change);
      await node.run(spec);
      await node.prints(`awaits ${name}`);
      return node;
    },
    /** Continues an image on a new node, and lets the task finish. */
    async finish(spec: TaskSpec, image: CheckpointRef, change: Partial<ProbeConfig> = {}) {
      const node = await cluster.node(change);
      const { restart } = await node.run(spec, image);
      node.allow();
      const { exitCode, tail } = await node.next('task-ended');
      // The agent's notes can come at any point of the program's output.
      const notes: string[] = tail.match(NOTE) ?? [];
      return { node, restart, exitCode, notes: notes.join(''), tail: tail.replace(NOTE, '') };
    },
  };
  beforeEach(async () => {
    cluster.bucket = await openBucket();
  });
  afterEach(async () => {
    for (const node of nodes.splice(0)) await node.close();
    await cluster.bucket.close();
  });
  return cluster;
}
