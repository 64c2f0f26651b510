/** Reports nodes that run another image, model, or files than those that have passed the trial of their version. */
import { pinEntries } from '@synkti/core/release/pins';
import type { Spec } from '@synkti/core/spec/spec';
import { printable } from '@synkti/core/text/printable';
import { type Issue, issueOf, type Observed } from './view.ts';

export const untriedImageIssue = ({ cluster }: Spec, problem: string): Issue =>
  issueOf(
    'untried-image',
    `${problem} To try that and give it to all nodes, run: synkti update --again --cluster ${cluster}`,
  );

export function findPinIssues({ spec, provenVersions }: Observed): Issue[] {
  const { pins, substitutes } = provenVersions?.[0] ?? {};
  return pinEntries(substitutes).map(({ key, subject, name, value }) =>
    untriedImageIssue(
      spec,
      subject === 'listing'
        ? `The files or weights of ${name} in S3 have changed since the trial, so new nodes run something untried.`
        : `The ${subject} of ${name} that has passed the trial is ${printable(pins?.[key] ?? '')}. It was probably deleted, because a node has run ${value} instead.`,
    ),
  );
}
