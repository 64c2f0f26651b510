/** Reads what the agents logged about the executions of tasks. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isObject, jsonIn } from '@synkti/core/text/json';
import type { AwsEmulator } from '@synkti/emulator';
import type { AgentEvent } from './facts.ts';

/** The emulator moves a full log to the first name. */
const LOG_FILES = ['agent.log.1', 'agent.log'];

/** Returns the events of all nodes by task. */
export function readAgentEvents(cloud: AwsEmulator): ReadonlyMap<string, readonly AgentEvent[]> {
  const byTask = new Map<string, AgentEvent[]>();
  for (const { instanceId } of cloud.instances()) {
    const paths = LOG_FILES.map((name) => join(cloud.runDir, instanceId, name)).filter((path) => existsSync(path));
    const log = paths.map((path) => readFileSync(path, 'utf8')).join('');
    for (const [task, event] of eventsIn(log, instanceId)) {
      const events = byTask.get(task) ?? [];
      byTask.set(task, events);
      events.push(event);
    }
  }
  return byTask;
}

/** A line without a fencing token belongs to the execution that the node named last. */
function* eventsIn(log: string, instanceId: string): Generator<readonly [task: string, event: AgentEvent]> {
  const tokens = new Map<string, number>();
  for (const line of log.split('\n')) {
    const fields = line.includes('"task":') ? jsonIn(line) : null;
    if (!isObject(fields)) continue;
    const { task, code, time } = fields;
    if (typeof task !== 'string' || typeof code !== 'string') continue;
    if (typeof fields.fencingToken === 'number') tokens.set(task, fields.fencingToken);
    const fencingToken = tokens.get(task);
    if (fencingToken !== undefined)
      yield [task, { atMs: Date.parse(String(time)), instanceId, fencingToken, code, fields }];
  }
}
