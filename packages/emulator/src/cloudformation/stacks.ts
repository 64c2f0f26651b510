/**
 * CloudFormation's stacks. Each stack is deployed in the background, in parallel with others.
 *
 *     create:  CREATE_IN_PROGRESS -> CREATE_COMPLETE | ROLLBACK_IN_PROGRESS -> ROLLBACK_COMPLETE | CREATE_FAILED
 *     update:  UPDATE_IN_PROGRESS -> UPDATE_COMPLETE | UPDATE_ROLLBACK_IN_PROGRESS -> UPDATE_ROLLBACK_COMPLETE
 *     delete:  DELETE_IN_PROGRESS -> DELETE_COMPLETE | DELETE_FAILED; from any state, also during a creation
 *
 * A deleted stack can be found by its ID, but not by its name.
 */

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '@synkti/core/text/error-message';
import { examplePrices } from '../ec2/model/catalogue.ts';
import { type JsonObject, sameJson } from '../json.ts';
import type { Run } from '../run.ts';
import type { AwsEmulator } from '../types.ts';
import { AwsError } from '../wire/error.ts';
import type { DeployInput, Stack } from './deploy.ts';
import { RollbackError } from './errors.ts';
import type { TemplateHooks } from './hooks.ts';
import { StackRecord, type StackRequest, type StackStatus } from './stack-record.ts';

const MAX_STACKS = 50;
/** Retained records of deleted stacks. */
const MAX_DELETED = 200;

const UPDATABLE: ReadonlySet<StackStatus> = new Set(['CREATE_COMPLETE', 'UPDATE_COMPLETE', 'UPDATE_ROLLBACK_COMPLETE']);

export class Stacks {
  readonly #run: Run;
  readonly #cloud: () => AwsEmulator;
  readonly #hooks: TemplateHooks;
  /** By ID, in order of creation. */
  readonly #records = new Map<string, StackRecord>();
  readonly #exports = new Map<string, string>();
  #closed = false;

  /** `cloud` returns the emulator, which is ready before the first stack. */
  constructor(run: Run, cloud: () => AwsEmulator, hooks: TemplateHooks) {
    this.#run = run;
    this.#cloud = cloud;
    this.#hooks = hooks;
  }

  /** Finds a stack by name or ID; null when it does not exist. */
  find(nameOrId: string): StackRecord | null {
    const byId = this.#records.get(nameOrId);
    if (byId !== undefined) return byId;
    for (const record of this.#records.values()) {
      if (record.name === nameOrId && record.status !== 'DELETE_COMPLETE') return record;
    }
    return null;
  }

  /** Newest first. */
  list(): StackRecord[] {
    return [...this.#records.values()].reverse();
  }

  /** Returns the stack's ID immediately. @throws AwsError */
  create(request: StackRequest): string {
    const there = this.find(request.name);
    if (there !== null) {
      if (request.token !== null && there.request.token === request.token) return there.id;
      throw new AwsError('AlreadyExistsException', `Stack [${request.name}] already exists`);
    }
    this.#makeRoom();
    const { region, accountId, clock } = this.#run;
    const id = `arn:aws:cloudformation:${region}:${accountId}:stack/${request.name}/${randomUUID()}`;
    const record = new StackRecord(id, request, clock);
    this.#records.set(id, record);
    this.#enqueue(record, () => this.#create(record));
    return id;
  }

  /** Lets the API describe, update, and delete a stack that was deployed without it. Returns the receiver of its events. */
  adopt(stack: Stack, template: JsonObject): StackRecord['observe'] {
    const { id, name } = stack.stack;
    const given = { name, template, templateText: JSON.stringify(template), onFailure: 'ROLLBACK' } as const;
    const absent = {
      parameters: {},
      shownParameters: [],
      capabilities: [],
      tags: [],
      roleArn: null,
      timeoutMinutes: null,
      token: null,
    };
    const record = new StackRecord(id, { ...given, ...absent }, this.#run.clock);
    for (const one of stack.standing()) record.observe({ ...one, what: 'created', ms: 0, reason: null });
    record.stack = stack;
    record.enter('CREATE_COMPLETE');
    this.#records.set(id, record);
    return (event) => record.observe(event);
  }

  /** Returns immediately. @throws AwsError `ValidationError` */
  update(nameOrId: string, request: StackRequest): string {
    const record = this.find(nameOrId);
    if (record === null || record.status === 'DELETE_COMPLETE') {
      throw new AwsError('ValidationError', `Stack [${nameOrId}] does not exist`);
    }
    if (!UPDATABLE.has(record.status)) {
      throw new AwsError('ValidationError', `Stack:${record.id} is in ${record.status} state and can not be updated.`);
    }
    const before = record.request;
    // A new value of an SSM parameter is a change too.
    const same =
      sameJson(before.template, request.template) && isDeepStrictEqual(before.shownParameters, request.shownParameters);
    if (same && JSON.stringify(before.tags) === JSON.stringify(request.tags)) {
      throw new AwsError('ValidationError', 'No updates are to be performed.');
    }
    record.request = { ...request, name: before.name, roleArn: request.roleArn ?? before.roleArn };
    record.updatedMs = this.#run.clock.wall();
    record.updateCancellation = new AbortController();
    record.enter('UPDATE_IN_PROGRESS', 'User Initiated');
    this.#enqueue(record, () => this.#update(record, before));
    return record.id;
  }

  /**
   * Returns immediately. The rollback starts once the resources in progress have finished, whereas AWS does not wait for
   * them. @throws AwsError `ValidationError`
   */
  cancelUpdate(record: StackRecord): void {
    if (record.status !== 'UPDATE_IN_PROGRESS') {
      throw new AwsError('ValidationError', 'CancelUpdateStack cannot be called from current stack status');
    }
    record.updateCancellation.abort();
    record.enter('UPDATE_ROLLBACK_IN_PROGRESS', 'User Initiated');
  }

  /**
   * Returns immediately. Does nothing when the stack does not exist. `byRole` is the role of the caller. Without a
   * service role, CloudFormation deletes the resources with the permissions of the caller. The emulator assumes that
   * they are not sufficient.
   */
  delete(nameOrId: string, byRole: string | null, roleArn: string | null, toRetain: readonly string[] = []): void {
    const record = this.find(nameOrId);
    if (toRetain.some((id) => record?.status !== 'DELETE_FAILED' || !record.undeleted().includes(id))) {
      throw new AwsError('ValidationError', 'The emulator retains only resources whose deletion has failed.');
    }
    if (record === null || record.status.startsWith('DELETE_') === true) {
      if (record?.status !== 'DELETE_FAILED') return;
    }
    const role = roleArn ?? record.request.roleArn;
    record.enter('DELETE_IN_PROGRESS', 'User Initiated');
    record.cancellation.abort();
    this.#enqueue(record, async () => {
      if (role === null && byRole !== null) {
        record.enter(
          'DELETE_FAILED',
          `The stack has no service role, so CloudFormation uses the permissions of ${byRole}. They do not allow the deletion.`,
        );
        return;
      }
      await this.#delete(record, toRetain);
    });
  }

  /** Closes connections. Deletes no resources. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const { cancellation } of this.#records.values()) cancellation.abort();
    await Promise.all([...this.#records.values()].map(({ stack }) => stack?.close()));
  }

  #enqueue(record: StackRecord, act: () => Promise<void>): void {
    record.work = record.work.then(() => (this.#closed ? undefined : act()));
  }

  async #create(record: StackRecord): Promise<void> {
    const { request, cancellation } = record;
    const timer =
      request.timeoutMinutes === null
        ? undefined
        : setTimeout(() => cancellation.abort(), request.timeoutMinutes * 60_000);
    try {
      this.#addPools(request);
      // Loaded on demand, because the SDK clients load slowly and few runs need them.
      const { deploy } = await import('./deploy.ts');
      record.stack = await deploy(this.#inputOf(record), this.#cloud());
      if (record.status === 'CREATE_IN_PROGRESS') record.enter('CREATE_COMPLETE');
    } catch (error) {
      // The deletion continues from this state.
      if (record.status === 'DELETE_IN_PROGRESS') return;
      if (request.onFailure === 'DO_NOTHING') return record.enter('CREATE_FAILED', messageOf(error));
      if (record.status === 'CREATE_IN_PROGRESS') record.enter('ROLLBACK_IN_PROGRESS', messageOf(error));
      const { reason } = record;
      const left = record.undeleted();
      if (left.length > 0) {
        record.enter('ROLLBACK_FAILED', `The following resource(s) failed to delete: [${left.join(', ')}]. `);
      } else if (request.onFailure === 'DELETE') record.enter('DELETE_COMPLETE');
      else {
        record.enter('ROLLBACK_COMPLETE');
        // AWS shows the reason only in the events. The emulator also shows it in the description.
        record.reason = reason;
      }
    } finally {
      clearTimeout(timer);
    }
  }

  async #update(record: StackRecord, before: StackRequest): Promise<void> {
    const { stack, request } = record;
    try {
      this.#addPools(request);
      await stack?.update(
        { template: request.template, parameters: request.parameters },
        record.updateCancellation.signal,
      );
      // A cancellation can come too late, while the update only deletes what it has replaced.
      if (record.status.startsWith('UPDATE_')) record.enter('UPDATE_COMPLETE');
    } catch (error) {
      record.request = { ...before, token: request.token };
      if (record.status === 'DELETE_IN_PROGRESS') return;
      if (record.status === 'UPDATE_IN_PROGRESS') record.enter('UPDATE_ROLLBACK_IN_PROGRESS', messageOf(error));
      const failed = error instanceof RollbackError;
      record.enter(failed ? 'UPDATE_ROLLBACK_FAILED' : 'UPDATE_ROLLBACK_COMPLETE', failed ? messageOf(error) : null);
    }
  }

  async #delete(record: StackRecord, toRetain: readonly string[]): Promise<void> {
    try {
      if (record.stack === null && record.undeleted().length > 0) {
        throw new Error('Delete the remaining resources of the rollback manually.');
      }
      await record.stack?.delete(toRetain);
      await record.stack?.close();
      record.stack = null;
      record.enter('DELETE_COMPLETE');
    } catch (error) {
      const left = record.undeleted();
      record.enter(
        'DELETE_FAILED',
        left.length === 0
          ? messageOf(error)
          : `The following resource(s) failed to delete: [${left.join(', ')}]. ${messageOf(error)}`,
      );
    }
  }

  #inputOf(record: StackRecord): DeployInput {
    const { request, id, name, cancellation } = record;
    return {
      stackName: name,
      stackId: id,
      template: request.template,
      parameters: request.parameters,
      hooks: this.#hooks,
      exports: this.#exports,
      serviceRole: () => record.request.roleArn,
      onEvent: (event) => record.observe(event),
      signal: cancellation.signal,
      keepFailed: request.onFailure === 'DO_NOTHING' ? (stack) => void Object.assign(record, { stack }) : undefined,
    };
  }

  /** Adds capacity pools for the types that the template requires, with generated prices. */
  #addPools({ template, parameters }: StackRequest): void {
    const cloud = this.#cloud();
    const zones = new Set(cloud.zones());
    const needs = this.#hooks.needs?.(template, { region: cloud.region, parameters });
    for (const { instanceType, zone } of needs?.pools ?? []) {
      if (!zones.has(zone)) continue;
      cloud.addPool({ instanceType, zone, ...examplePrices(instanceType, zone), capacity: null });
    }
  }

  #makeRoom(): void {
    const all = [...this.#records.values()];
    const deleted = all.filter(({ status }) => status === 'DELETE_COMPLETE');
    if (all.length - deleted.length >= MAX_STACKS) {
      throw new AwsError('LimitExceededException', `Limit for stack has been exceeded: ${MAX_STACKS}`);
    }
    if (deleted.length >= MAX_DELETED) this.#records.delete(deleted[0]?.id ?? '');
  }
}
