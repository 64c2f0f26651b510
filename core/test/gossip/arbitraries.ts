import * as fc from 'fast-check';
import type { Message } from '../../gossip/member.ts';
import { CACHED_DATA_LENGTH, MAX_CACHED_DATA, MAX_PROVISIONING, type Member, type Meta } from '../../gossip/member.ts';
import { CAUSE_NAMES } from '../../interruption/causes.ts';
import { wallMs } from '../../time.ts';

const whole = fc.integer({ min: 0, max: 2 ** 40 });
export const name = fc.string({ minLength: 1, maxLength: 64, unit: fc.constantFrom(...'abcdef0123456789-._~!/:') });
const slotLaunch = fc.record({ slot: whole, generation: whole, attempt: whole });
const address = fc.record({ host: name, port: fc.integer({ min: 1, max: 65_535 }) });
export const meta: fc.Arbitrary<Meta> = fc.record({
  slotLaunch,
  zone: name,
  instanceType: name,
  lifecycle: fc.constantFrom('spot', 'on-demand'),
  freeMemoryMiB: whole,
  freeGpuMemoryMiB: whole,
  newestTaskAt: whole,
  cachedData: fc.array(
    name.map((text) => text.slice(0, CACHED_DATA_LENGTH)),
    { maxLength: MAX_CACHED_DATA },
  ),
  workload: fc.constantFrom('starting', 'healthy', 'unhealthy', 'stopped'),
  runningReplicas: whole,
  healthyReplicas: whole,
  replicaMemoryMiB: whole,
  replicaGpuMemoryMiB: whole,
  specVersion: whole,
  sizeRevision: whole,
  revision: name,
  standby: fc.constantFrom('none', 'keep', 'release'),
  provisioning: fc.array(slotLaunch, { maxLength: MAX_PROVISIONING }),
  // Gossip has codes for the causes of the first release, and sends later ones as `stop`.
  leaving: fc.option(fc.record({ cause: fc.constantFrom(...CAUSE_NAMES.slice(0, 8)), deadlineMs: whole.map(wallMs) })),
});

const memberOf = (status: fc.Arbitrary<Member['status']>): fc.Arbitrary<Member> =>
  fc.record({ id: name, address, incarnation: fc.integer({ min: 0, max: 2 ** 52 }), status, meta });

export const anyMember = memberOf(fc.constantFrom('alive', 'suspect', 'dead', 'left'));

const word = { id: name, incarnation: whole, accuser: name };
const asked = { seq: whole, sender: name };

export const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record({ type: fc.constant('ping' as const), ...asked, target: name }),
  fc.record({ type: fc.constant('ping-req' as const), ...asked, target: name, targetAddress: address }),
  fc.record({ type: fc.constant('ack' as const), ...asked }),
  fc.record({ type: fc.constant('nack' as const), ...asked }),
  fc.record({ type: fc.constant('alive' as const), member: memberOf(fc.constantFrom('alive', 'left')) }),
  fc.record({ type: fc.constant('suspect' as const), ...word }),
  fc.record({ type: fc.constant('dead' as const), ...word }),
  fc.record({
    type: fc.constant('load' as const),
    sender: name,
    specVersion: whole,
    running: whole,
    values: fc.array(fc.option(fc.nat().map((value) => value / 100)), { maxLength: 8 }),
  }),
);
