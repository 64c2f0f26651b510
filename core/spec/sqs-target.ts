/**
 * The scaling target for an SQS queue. It is stored beside the other targets. Their list cannot be empty, so
 * lib/scaling.ts can write a placeholder there.
 */
import type { Field, ReadBy, Readers } from './field.ts';

export const SQS_TARGET = {
  queueUrl: (field) => field.text(/^https?:\/\/\S{1,500}$/, 'the URL of an SQS queue'),
  /** The number of messages for each node. */
  perNode: (field) => field.number(0.001, 1e9),
} satisfies Readers;

/**
 * Returns the targets with the one for SQS. It comes last, because nodes report their loads in the order of the targets.
 *
 * @param stored the field from which `targets` were read
 */
export function withSqsTarget<T extends { readonly metric: string }>(
  targets: readonly T[],
  stored: Field,
  sqs: ReadBy<typeof SQS_TARGET> | undefined,
): readonly (T | { readonly metric: 'sqs'; readonly perNode: number })[] {
  if (sqs === undefined) return targets;
  const isPlaceholder = stored.list(0, targets.length).map((one) => one.at('placeholder').boolean(false));
  const others = targets.filter(({ metric }, index) => metric !== 'sqs' && !isPlaceholder[index]);
  return [...others, { metric: 'sqs', perNode: sqs.perNode }];
}
