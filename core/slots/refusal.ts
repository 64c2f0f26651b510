/** Keeps why EC2 last refused a launch, so that the slot record can tell people. No decision depends on it. */
import type { CloudError, LaunchRefusal } from '../cloud.js';
import type { SlotLaunch } from './slot-generation.js';

const MAX_CODE_LENGTH = 80;

/** Returns null for an error that says nothing about the next launch, such as a lost response. */
export function refusalOf({ kind, code }: CloudError, { generation }: SlotLaunch): LaunchRefusal | null {
  if (kind !== 'capacity' && kind !== 'quota' && kind !== 'configuration' && kind !== 'not-found') return null;
  return { generation, kind, code: code.slice(0, MAX_CODE_LENGTH) };
}

/** Nodes of 0.3.0 copy unknown fields to later records, so a refusal counts only for the generation that it names. */
export const refusalFor = (
  refusal: LaunchRefusal | undefined,
  { generation }: Pick<SlotLaunch, 'generation'>,
): LaunchRefusal | null => (refusal?.generation === generation ? refusal : null);

export const isSpotQuota = ({ kind, code }: LaunchRefusal): boolean => kind === 'quota' && code.startsWith('MaxSpot');

export function refusalText(refusal: LaunchRefusal): string {
  const { kind, code } = refusal;
  if (kind === 'capacity') {
    return `EC2 has no capacity for a new node (${code}). The cluster keeps trying. More instance types or zones make this rarer.`;
  }
  if (kind !== 'quota') return `EC2 refuses to launch a node (${code}). To see why, run: synkti doctor`;
  const quota = isSpotQuota(refusal) ? 'The spot quota' : 'A quota';
  return `${quota} of the account allows no new node (${code}). Request an increase in Service Quotas. To see the quotas, run: synkti doctor`;
}
