/**
 * Serializes and parses the messages between workers. Every field is validated, because a peer may run another version
 * or have a bug.
 */

import type { Result } from '../../../result.ts';
import { type Field, orNull, Problem } from '../../../spec/field.ts';
import { withExtras } from '../../../stored/tasks/repeated-key.ts';
import { HOUR_MS } from '../../../units.ts';
import { BOUNDS, readBounded, TASK_KEY } from '../../queue/fields.ts';
import { MAX_RECORD_TEXT } from '../../queue/parse.ts';
import { checkpointRef, lease, taskKey, taskSpec } from '../../queue/task.ts';
import type { PeerMessage } from '../port.ts';

/** This limit is far below the frame size of gossip streams. */
const MAX_MESSAGE_CHARS = MAX_RECORD_TEXT + 10_000;

const HANDOFF_TYPES = [
  'offer',
  'accept',
  'refuse',
  'take',
  'taking',
  'running',
  'yours',
  'keep',
  'release',
  'ok',
] as const;

const PREPARATION_TYPES = ['prepare', 'preparing', 'prepared'] as const;

export const parseNote = (text: string): Result<PeerMessage> =>
  readBounded('note', text, MAX_MESSAGE_CHARS, (field) => readMessage(field, text));

export const writeNote = (message: PeerMessage): string => JSON.stringify(message);

function readMessage(field: Field, text: string): PeerMessage {
  const type = field.at('type').oneOf(...HANDOFF_TYPES, ...PREPARATION_TYPES);
  switch (type) {
    case 'prepare':
      return { type, spec: taskSpec(field.at('spec')) };
    case 'offer':
      return {
        type,
        spec: taskSpec(field.at('spec')),
        stateMiB: field.at('stateMiB').integer(0, BOUNDS.memoryMiB),
        keepMs: field.at('keepMs').integer(0, HOUR_MS),
        ...(field.at('cpu').absent
          ? {}
          : { cpu: field.at('cpu').text(/^[a-z0-9-]{1,64}$/, 'the fingerprint of a CPU') }),
      };
    case 'preparing':
    case 'prepared':
    case 'accept':
    case 'taking':
    case 'running':
    case 'keep':
    case 'release':
      return { type, task: readTaskKey(field) };
    case 'refuse':
      return {
        type,
        task: readTaskKey(field),
        reason: field.at('reason').text(/^[\x20-\x7e]{0,200}$/, 'a short reason'),
      };
    case 'take':
      return {
        type,
        task: readTaskKey(field),
        fencingToken: field.at('fencingToken').integer(1, BOUNDS.fencingToken),
        checkpoint: orNull(checkpointRef)(field.at('checkpoint')),
      };
    case 'yours': {
      const message = {
        type,
        task: readTaskKey(field),
        lease: withExtras(lease(field.at('lease')), text),
        etag: readEtag(field),
      };
      if (taskKey(message.lease) !== message.task) throw new Problem(`${field.name}.lease belongs to another task.`);
      return message;
    }
    case 'ok':
      return { type };
  }
}

const readTaskKey = (field: Field): string => field.at('task').text(TASK_KEY, "a task's key");

const readEtag = (field: Field): string => field.at('etag').text(/^[\x21-\x7e]{1,200}$/, 'an ETag');
