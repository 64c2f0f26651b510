import type { Spec } from '../../../core/spec/spec.js';
import type { TaskQueue } from '../../client/tasks/named-tasks.js';
import type { CommandSession } from '../session.js';

/** What each subcommand of `synkti tasks` works on. */
export interface Place extends TaskQueue {
  readonly session: CommandSession;
  readonly spec: Spec;
}
