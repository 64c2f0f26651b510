/** A command runs at most once, only in its execution, and only while its user waits, whatever S3 does. */

import { createStore, type Store } from '@synkti/aws/store';
import type { StoreCall, StoreListing, StoreOutcome } from '@synkti/core/cloud/store-calls';
import { failure, success } from '@synkti/core/result';
import { bellKey, MAX_AGE_MS, requestPrefix, WINDOW_BYTES, writeRequest } from '@synkti/core/tasks/inspection/protocol';
import { wallMs } from '@synkti/core/time';
import { MIB } from '@synkti/core/units';
import { Conversation } from '@synkti/jobs/inspect';
import { describe, it, type TestContext } from 'vitest';
import { Answer } from '../../../tasks/inspection/answer.ts';
import { Inspector } from '../../../tasks/inspection/inspector.ts';
import type { StartedExecution } from '../../../tasks/inspection/subject.ts';
import { eventually } from '../../wait.ts';
import { openBucket } from '../world.ts';
import { looker } from './lab.ts';

type Fault = (call: StoreCall, send: () => Promise<StoreOutcome>) => Promise<StoreOutcome>;
const isClaim = (call: StoreCall): boolean => call.op === 'put' && call.key.includes('claims');
const question = (word: string) => ({ kind: 'command', words: [word], timeoutMs: 60_000 }) as const;

async function open({ onTestFinished }: TestContext, fault: Fault = (_, send) => send()) {
  const bucket = await openBucket();
  const real = createStore(bucket.client);
  const store = { call: (call: StoreCall) => fault(call, () => real.call(call, 60_000)) } as unknown as Store;
  const no = () => false;
  const inspector = new Inspector({ ...bucket, store, nodeId: 'i-0', log() {}, isNodeBusy: no, isNodeLeaving: no });
  onTestFinished(() => {
    inspector.close();
    return bucket.close();
  });
  const ran: string[] = [];
  const run = async (words: string[]) => ran.push(...words) && { reason: 'done', exitCode: 0 };
  const started = {
    program: { ended: new Promise(no), commands: { obstacle: null, run } },
    notes: { addCommand() {} },
  };
  inspector.addExecution('job.1', 2).onStarted(started as unknown as StartedExecution);
  async function ask(id: string, fencingToken = 2): Promise<void> {
    const body = writeRequest({ task: 'job.1', fencingToken, question: question(id), receivedBytes: 0 });
    await real.call({ op: 'put', key: `${requestPrefix('i-0')}${id}`, body }, 60_000);
    await real.call({ op: 'put', key: bellKey('i-0'), body: crypto.randomUUID() }, 60_000);
  }
  async function answered(id: string, fencingToken?: number): Promise<string> {
    const renewal = setInterval(() => ask(id, fencingToken), 300);
    return eventually(() => bucket.text(`inspection/answers/${id}/0`), Boolean).finally(() => clearInterval(renewal));
  }
  return { bucket, real, ran, ask, answered };
}

describe.concurrent('a command', () => {
  it('runs once if the response to its claim is lost, and if its request comes back', async (context) => {
    const lost = failure({ kind: 'unknown', code: 'Timeout', message: '' } as const);
    const { real, ran, ask, answered } = await open(context, (call, send) =>
      isClaim(call) ? send().then(() => lost) : send(),
    );
    await answered('a');
    await real.call({ op: 'delete', keys: [`${requestPrefix('i-0')}a`] }, 60_000);
    await answered('b');
    await ask('a');
    await answered('c');
    context.expect(ran).toEqual(['a', 'b', 'c']);
  });

  it('does not run in another execution, or for a client that has fallen silent', async (context) => {
    const { ran, ask, answered } = await open(context, async (call, send) => {
      const outcome = await send();
      if (call.op !== 'list' || !outcome.ok) return outcome;
      const listing = outcome.value as StoreListing;
      const modifiedMs = wallMs(listing.nowMs - MAX_AGE_MS / 2);
      return success({
        ...listing,
        entries: listing.entries.map((one) => (one.key.endsWith('/a') ? { ...one, modifiedMs } : one)),
      });
    });
    await ask('a');
    context.expect(await answered('b', 1)).toContain('"gone"');
    await answered('c');
    context.expect(ran).toEqual(['c']);
  });

  it('does not run if its user gives up just before the claim', async (context) => {
    const user = new AbortController();
    let ended: Promise<unknown> | undefined;
    const { bucket, ran, answered } = await open(context, async (call, send) => {
      if (isClaim(call)) await Promise.all([user.abort(), ended]);
      return send();
    });
    const execution = { id: 'job', run: 1, fencingToken: 2, instanceId: 'i-0' };
    ended = new Conversation(looker(bucket, '', '', user.signal).queue(), execution, question('a')).hold(() => {});
    context.expect(await ended).toMatchObject({ reason: 'gone' });
    await answered('b');
    context.expect(ran).toEqual(['b']);
  });
});

it('an answer has small parts while the node is busy, and never runs far ahead of its reader', async ({ expect }) => {
  const sizes: number[] = [];
  let [sentBytes, mostAhead] = [0, 0];
  async function put(_: string, { length }: Buffer): Promise<void> {
    mostAhead = Math.max(mostAhead, sentBytes - answer.receivedBytes);
    sentBytes += length;
    sizes.push(Math.round(length / MIB));
  }
  const answer = new Answer('a', { transfer: { put }, isNodeBusy: () => sizes.length === 0 });
  for (let n = 0; n < 80; n++) answer.add({ type: 'stdout' }, Buffer.allocUnsafe(MIB));
  answer.add({ type: 'end', reason: 'done' });
  await expect.poll(() => sentBytes).toBeGreaterThan(WINDOW_BYTES);
  answer.receivedBytes = sentBytes;
  await answer.sent;
  expect([sizes.slice(0, 2), mostAhead < WINDOW_BYTES, Math.round(sentBytes / MIB)]).toEqual([[1, 4], true, 80]);
});
