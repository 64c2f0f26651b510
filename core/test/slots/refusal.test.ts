import { describe, expect, it } from 'vitest';
import { isSpotQuota } from '../../slots/refusal.ts';
import { failure, slotLaunchOf } from '../fixtures.ts';
import { LAUNCHED, NO_RECORD, ProvisioningRun, WRITTEN } from './provisioning-run.ts';

const QUOTA = { generation: 18, kind: 'quota', code: 'MaxSpotInstanceCountExceeded' } as const;
const lastWrite = ({ calls }: ProvisioningRun) => calls.findLast(({ op }) => op === 'writeSlotRecord');

describe("EC2's last refusal in the slot record", () => {
  it('is written after the refusal, and stays when an on-demand node is launched', () => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    expect(lastWrite(run)).not.toHaveProperty('refusal');
    run.next(failure('quota', QUOTA.code));
    expect(run.step(WRITTEN)).toMatchObject({ refusal: QUOTA });
    run.next(NO_RECORD);
    expect(run.next(LAUNCHED)).toMatchObject({ request: { capacityType: 'on-demand' } });
    expect(lastWrite(run)).toMatchObject({ launched: { instanceId: 'i-new' }, refusal: QUOTA });
  });

  it.each([
    [18, QUOTA],
    [17, undefined],
  ])('is kept by another caller only for its own generation: %i', (generation, kept) => {
    const run = new ProvisioningRun();
    const record = { slotLaunch: slotLaunchOf(3, 18, 2), etag: 'e1', refusal: { ...QUOTA, generation } };
    run.next({ ok: true, value: record });
    run.next(LAUNCHED);
    expect((lastWrite(run) as { refusal?: unknown }).refusal).toEqual(kept);
  });

  it('tells the spot quota from others', () => {
    expect([QUOTA, { ...QUOTA, code: 'VcpuLimitExceeded' }].map(isSpotQuota)).toEqual([true, false]);
  });
});
