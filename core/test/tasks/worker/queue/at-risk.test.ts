import { expect, it } from 'vitest';
import { keepsRoomForDeadline } from '../../../../tasks/worker/queue/at-risk.ts';

type Arguments = Parameters<typeof keepsRoomForDeadline>;

const SENDER = { id: 'i-sender', leaving: false };
const OTHER = { id: 'i-other', leaving: false };

it.each([
  ['stays', [SENDER], false],
  ['drains', [{ ...SENDER, leaving: true }, OTHER], true],
  ['is not known yet', [OTHER], true],
])('a node that was launched for a deadline judges the offer of a peer that %s', (_, peers, refuses) => {
  // The node has not listed the queue yet, so the task with the deadline may be waiting.
  const state = {
    options: { identity: { lifecycle: 'on-demand' } },
    role: { launchedFor: 'deadline' },
    counters: { claims: 0, claimsLost: 0, received: 0 },
    queue: { entries: [], lastPollStartMs: null },
    reservations: new Map(),
    peers,
  };
  const offered = { deadline: null } as Arguments[1];
  expect(keepsRoomForDeadline(state as unknown as Arguments[0], offered, SENDER.id)).toBe(refuses);
});
