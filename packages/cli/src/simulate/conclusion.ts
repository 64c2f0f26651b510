import { wrap } from '@synkti/client/terminal';
import { printable } from '@synkti/core/text/printable';
import type { Conclusion } from '@synkti/simulator/report';

/** Formats how to select each policy, and then the conclusion, so that it stays on the screen. */
export function conclusionText({ sentences, policies }: Conclusion): string {
  const offered = policies.filter(({ option }) => option !== null);
  const others = policies.filter(({ option }) => option === null).map(({ policy }) => policy);
  const width = Math.max(0, ...offered.map(({ policy }) => policy.length));
  const lines = [
    ...(offered.length === 0 ? [] : ['To select a policy in Synkti:']),
    ...offered.flatMap(({ policy, option }) => wrap(option ?? '', 80, `  ${policy.padEnd(width)}  `)),
    ...(others.length === 0 ? [] : wrap(`Only in the simulator: ${others.join(', ')}.`, 80)),
    '',
    ...wrap(sentences.join(' '), 80),
  ];
  return sentences.length === 0 ? '' : printable(`\n${lines.join('\n')}\n`);
}
