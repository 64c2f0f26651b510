/** The state, resources, and events of a stack for CloudFormation's API. They exist as long as the emulator runs. */
import { randomUUID } from 'node:crypto';
import type { WallMs } from '@synkti/core/time';
import type { CloudClock } from '../clock.ts';
import type { JsonObject } from '../json.ts';
import type { Stack } from './deploy.ts';
import type { ResourceEvent } from './engine.ts';
import type { ShownParameter } from './parameters.ts';

export type StackStatus =
  | 'CREATE_IN_PROGRESS'
  | 'CREATE_COMPLETE'
  | 'CREATE_FAILED'
  | 'ROLLBACK_IN_PROGRESS'
  | 'ROLLBACK_COMPLETE'
  | 'ROLLBACK_FAILED'
  | 'UPDATE_IN_PROGRESS'
  | 'UPDATE_COMPLETE'
  | 'UPDATE_ROLLBACK_IN_PROGRESS'
  | 'UPDATE_ROLLBACK_COMPLETE'
  | 'UPDATE_ROLLBACK_FAILED'
  | 'DELETE_IN_PROGRESS'
  | 'DELETE_COMPLETE'
  | 'DELETE_FAILED';

/** The validated input for the creation or update of a stack. */
export interface StackRequest {
  readonly name: string;
  readonly templateText: string;
  readonly template: JsonObject;
  readonly parameters: Readonly<Record<string, string>>;
  readonly shownParameters: readonly ShownParameter[];
  readonly capabilities: readonly string[];
  readonly tags: readonly { readonly Key: string; readonly Value: string }[];
  readonly roleArn: string | null;
  readonly onFailure: 'ROLLBACK' | 'DELETE' | 'DO_NOTHING';
  readonly timeoutMinutes: number | null;
  readonly token: string | null;
}

export interface StackEvent {
  readonly eventId: string;
  readonly logicalId: string;
  readonly physicalId: string;
  readonly type: string;
  readonly status: string;
  readonly reason: string | null;
  readonly atMs: WallMs;
  readonly token: string | null;
}

const STACK_TYPE = 'AWS::CloudFormation::Stack';

/** Per stack. The oldest events are deleted first. */
const MAX_EVENTS = 5_000;

export class StackRecord {
  readonly id: string;
  readonly createdMs: WallMs;
  updatedMs: WallMs | null = null;
  deletedMs: WallMs | null = null;
  request: StackRequest;
  status: StackStatus = 'CREATE_IN_PROGRESS';
  reason: string | null = null;
  /** In chronological order. */
  readonly events: StackEvent[] = [];
  /** The latest event of each resource, by logical ID. */
  readonly resources = new Map<string, StackEvent>();
  /** The deployed stack; null when it has no resources. */
  stack: Stack | null = null;
  /** Cancels a creation in progress. */
  readonly cancellation = new AbortController();
  /** Cancels the last update. */
  updateCancellation = new AbortController();
  /** Runs operations one after another. */
  work: Promise<void> = Promise.resolve();
  readonly #clock: CloudClock;

  constructor(id: string, request: StackRequest, clock: CloudClock) {
    this.id = id;
    this.request = request;
    this.#clock = clock;
    this.createdMs = clock.wall();
    this.enter('CREATE_IN_PROGRESS', 'User Initiated');
  }

  get name(): string {
    return this.request.name;
  }

  /** Records the stack's own state. */
  enter(status: StackStatus, reason: string | null = null): void {
    this.status = status;
    this.reason = reason;
    if (status === 'DELETE_COMPLETE') this.deletedMs = this.#clock.wall();
    this.#push({ logicalId: this.name, physicalId: this.id, type: STACK_TYPE, status, reason }, this.#clock.wall());
  }

  /** Records a finished operation on a resource, which began `ms` earlier. */
  observe({ what, logicalId, type, physicalId, ms, reason }: ResourceEvent): void {
    const [began, ended] = this.#states(what);
    const resource = { logicalId, physicalId: physicalId ?? '', type };
    const now = this.#clock.wall();
    const from = Math.max(this.events.at(-1)?.atMs ?? 0, now - Math.round(ms)) as WallMs;
    if (began !== null) this.#push({ ...resource, status: began, reason: null }, from);
    const event = this.#push({ ...resource, status: ended, reason: what === 'failed' ? reason : null }, now);
    this.resources.set(logicalId, event);
    if (what !== 'failed') return;
    const which = `[${logicalId}]`;
    if (this.status === 'CREATE_IN_PROGRESS' && this.request.onFailure !== 'DO_NOTHING') {
      const asked = this.request.onFailure === 'DELETE' ? 'Delete' : 'Rollback';
      this.enter(
        'ROLLBACK_IN_PROGRESS',
        `The following resource(s) failed to create: ${which}. ${asked} requested by user.`,
      );
    } else if (this.status === 'UPDATE_IN_PROGRESS') {
      this.enter('UPDATE_ROLLBACK_IN_PROGRESS', `The following resource(s) failed to update: ${which}. `);
    }
  }

  /** Resources that could not be deleted. */
  undeleted(): string[] {
    return [...this.resources.values()].flatMap(({ logicalId, status }) =>
      status === 'DELETE_FAILED' ? [logicalId] : [],
    );
  }

  #states(what: ResourceEvent['what']): [began: string | null, ended: string] {
    switch (what) {
      case 'created':
        return ['CREATE_IN_PROGRESS', 'CREATE_COMPLETE'];
      case 'updated':
      case 'replaced':
        return ['UPDATE_IN_PROGRESS', 'UPDATE_COMPLETE'];
      case 'deleted':
        return ['DELETE_IN_PROGRESS', 'DELETE_COMPLETE'];
      case 'retained':
        return [null, 'DELETE_SKIPPED'];
      case 'failed':
        if (this.status === 'CREATE_IN_PROGRESS') return ['CREATE_IN_PROGRESS', 'CREATE_FAILED'];
        return this.status.startsWith('UPDATE_') ? [null, 'UPDATE_FAILED'] : ['DELETE_IN_PROGRESS', 'DELETE_FAILED'];
    }
  }

  #push(event: Omit<StackEvent, 'eventId' | 'atMs' | 'token'>, atMs: WallMs): StackEvent {
    const whole = { ...event, eventId: randomUUID(), atMs, token: this.request.token };
    this.events.push(whole);
    if (this.events.length > MAX_EVENTS) this.events.shift();
    return whole;
  }
}
