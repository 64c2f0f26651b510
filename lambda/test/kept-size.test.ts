import type { AnyCall, AnyOutcome } from '@synkti/core/cloud/fallback-calls';
import { ok } from '@synkti/core/test/fallback/play';
import { node } from '@synkti/core/test/fallback/scene';
import { at, EPOCH_MS, failure, specOf } from '@synkti/core/test/fixtures';
import { expect, it } from 'vitest';
import type { HandlerParts } from '../host.ts';
import { createLifecycleHandler } from '../lifecycle.ts';

const DEPLOYED = specOf({ desired: 1 });
const SCALED = { ...DEPLOYED, desired: 2, appSize: { desired: 1 } };

/**
 * Runs the function of a deployment that has overwritten `SCALED`. Returns the size afterwards, and the result.
 * @param staleMs how long SSM still returns the earlier spec
 */
async function deploy({ staleMs = 0, canWrite = true }) {
  const versions = [SCALED, DEPLOYED].map((spec) => JSON.stringify(spec));
  let nowMs = 0;
  function answer(call: AnyCall): AnyOutcome {
    if (call.op === 'writeSpecParameter' && canWrite) return ok(versions.push(call.text) && null);
    if (call.op === 'findNodes') return ok([node(0, 1), node(1, 1)]);
    if (call.op !== 'readSpecParameter') return failure('configuration');
    const version = Number(call.parameter.split(':')[1] ?? (nowMs < staleMs ? 1 : versions.length));
    return ok({ text: versions[version - 1], version, changedMs: EPOCH_MS });
  }
  const parts: HandlerParts = {
    settings: { cluster: 'web', specParameter: '/synkti/web/spec', drainDocument: null, region: 'r', lease: null },
    telemetry: { log: () => {}, count: () => {} },
    callAws: async (call) => answer(call),
    clock: () => at(nowMs),
    pause: async (ms) => {
      nowMs += ms;
    },
  };
  const event = {
    RequestType: 'Update',
    ResourceType: 'Custom::SynktiSlots',
    ResponseURL: 'url',
    StackId: 's',
    RequestId: 'r',
    LogicalResourceId: 'l',
    ResourceProperties: { ClusterUid: DEPLOYED.clusterUid },
  };
  let body = '';
  const respond = async (_url: string, text: string): Promise<void> => {
    body = text;
  };
  await createLifecycleHandler(parts, respond)(event, { getRemainingTimeInMillis: () => 900_000 - nowMs });
  return [JSON.parse(versions.at(-1) ?? '').desired, JSON.parse(body).Data.Shortage];
}

it.each([0, 5_000])('keeps a larger size and names it, if SSM lags by %d ms', async (staleMs) => {
  const remark = expect.stringContaining("number of slots to 2 instead of the app's 1.");
  expect(await deploy({ staleMs })).toEqual([2, remark]);
});

it('says so if it cannot keep the size', async () => {
  expect(await deploy({ canWrite: false })).toEqual([1, expect.stringContaining('set it again')]);
});
