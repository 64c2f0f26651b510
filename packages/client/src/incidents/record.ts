/**
 * Parses and validates the incident reports and launch records of a bucket. Other releases may have written them, with
 * more or fewer drain steps, or with values that this one does not know.
 */

import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { DRAIN_STEPS, type DrainStep } from '@synkti/core/drain/steps';
import { FORMAT } from '@synkti/core/formats';
import { CAUSE_NAMES } from '@synkti/core/interruption/causes';
import type { LaunchRecord } from '@synkti/core/slots/launch';
import { REASON_NAMES } from '@synkti/core/slots/replacement-reasons';
import type { Spec } from '@synkti/core/spec/spec';
import { lostRequestsIn } from '@synkti/core/stored/drain/reports';
import { jsonIn } from '@synkti/core/text/json';
import { printable } from '@synkti/core/text/printable';
import { wallMs } from '@synkti/core/time';
import { z } from 'zod';

const count = z.number().int().nonnegative();
const ms = count.transform((value) => wallMs(value));
const instanceId = z.string().regex(/^i-[0-9a-f]{8,17}$/);
const slotLaunch = z.object({ slot: count, generation: z.number().int().positive(), attempt: count });
const entry = z
  .object({
    startedMs: ms.nullable(),
    endedMs: ms.nullable(),
    budgetMs: count.nullable(),
    outcome: z.enum(['done', 'skipped', 'out-of-time']).nullable().catch(null),
  })
  .default({ startedMs: null, endedMs: null, budgetMs: null, outcome: null });

const report = z
  .object({
    format: z.literal(FORMAT.incidentReport),
    zone: z.string().max(40).transform(printable),
    instanceType: z.string().max(40).transform(printable),
    lifecycle: z.enum(['spot', 'on-demand']),
    id: z.string().max(80).transform(printable),
    instanceId,
    slotLaunch,
    cause: z.enum(CAUSE_NAMES).catch('stop'),
    detectedMs: ms,
    deadlineMs: ms.nullable(),
    steps: z.object(Object.fromEntries(DRAIN_STEPS.map((step) => [step, entry])) as Record<DrainStep, typeof entry>),
    replacement: instanceId.nullable(),
    requestsLost: count.nullable().default(null),
    fullDisk: z.string().max(200).transform(printable).optional().catch(undefined),
    writtenBy: z.literal('fallback').optional(),
  })
  .transform(({ format: _, writtenBy, ...rest }) => ({ ...rest, writtenBy: writtenBy ?? ('node' as const) }));

/** A report from a node or a fallback function. */
export type Report = z.infer<typeof report>;

const launchRecord = z.object({
  format: z.literal(FORMAT.launchRecord),
  slotLaunch,
  instanceId,
  by: z
    .enum(['agent', 'peer', 'interruption', 'termination', 'reconciler', 'lifecycle', 'operator'])
    .nullable()
    .catch(null),
  launchedBy: instanceId.nullable(),
  reason: z.enum(REASON_NAMES).optional().catch(undefined),
  atMs: ms,
});

/** Returns null if the text is not a valid report. */
export function parseReport(text: string, workloads?: Spec['workloads']): Report | null {
  const parsed = report.safeParse(jsonIn(text)).data ?? null;
  return parsed && { ...parsed, requestsLost: lostRequestsIn(parsed.requestsLost, workloads) };
}

/** Returns null if the text is not a valid record of this slot generation. */
export function parseLaunchRecord(text: string, of: Pick<SlotLaunch, 'slot' | 'generation'>): LaunchRecord | null {
  const parsed = launchRecord.safeParse(jsonIn(text));
  if (!parsed.success) return null;
  const { slot, generation } = parsed.data.slotLaunch;
  return slot === of.slot && generation === of.generation ? parsed.data : null;
}
