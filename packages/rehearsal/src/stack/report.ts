import { wrap } from '@synkti/client/terminal';
import { countText, several } from '@synkti/core/text/format';
import pc from 'picocolors';
import { noteText, type StackFacts, type StackNote } from './facts.ts';

const WIDTH = 80;

/** The first line, because functions report their stack traces. */
const brief = (reason: string): string => (reason.split('\n')[0] ?? '').slice(0, 200);

const MAX_BRIEF_NOTES = 3;

/** Says in a few lines what stubs replaced, and what else is special in this stack. Null: nothing. */
export function briefStackText({ stubs, imagesNotRun, notes, changes }: StackFacts): string | null {
  // Other notes must not push out the one that says why a task may fail on AWS.
  const rank = ({ kind }: StackNote): number => (kind === 'python-packages' ? 0 : 1);
  const isRoutine = ({ kind }: StackNote): boolean =>
    kind === 'routine' || (kind === 'bake-time' && changes.every(({ app }) => app === undefined));
  const special = notes.filter((note) => !isRoutine(note)).sort((a, b) => rank(a) - rank(b));
  const more = special.length - MAX_BRIEF_NOTES;
  const types = several([...new Set(stubs.map(({ type }) => type))], 3);
  const texts = [
    ...(imagesNotRun.length === 0 ? [] : [notRunText(several(imagesNotRun, 3))]),
    ...(stubs.length === 0
      ? []
      : [`Stubs replaced ${countText(stubs.length, 'resource')} that the emulator cannot create: ${types}.`]),
    ...special.slice(0, MAX_BRIEF_NOTES).map((note) => `Unlike on AWS: ${noteText(note)}`),
    ...(more > 0 ? [`For ${countText(more, 'more difference')} from AWS, add --verbose.`] : []),
  ];
  return texts.length === 0 ? null : texts.flatMap((text) => wrap(text, WIDTH)).join('\n');
}

const notRunText = (image: string): string =>
  `Your image was not run: a stub replaced ${image}. To run it, use --docker.`;

/** Formats the part of the report about the stack. */
export function stackText({ name, resources, stubs, imagesNotRun, notes }: StackFacts): string {
  return [
    ...imagesNotRun.flatMap((image) => wrap(notRunText(image), WIDTH)),
    ...(stubs.length === 0 ? [] : ['Stubs replaced these resources, which the emulator cannot create:']),
    ...stubs.flatMap(({ logicalId, type, reason }) =>
      wrap(`${logicalId} (${type})${reason === '' ? '' : `: ${brief(reason)}`}`, WIDTH, '  - '),
    ),
    `Stack ${name}: ${countText(resources, 'resource')}. Differences from AWS:`,
    ...notes.flatMap((note) => wrap(noteText(note), WIDTH, '  - ')),
  ].join('\n');
}

/** Lists the permissions of each role that the run used and did not use. */
export const permissionsText = ({ roles }: StackFacts): string =>
  [
    'Permissions used by its roles, with the number of calls:',
    ...roles.flatMap(({ role, used, unused }) => [
      `  ${pc.bold(role)}`,
      ...wrap(used.map(({ action, count }) => `${action} ${count}`).join(', ') || 'none', WIDTH, '    '),
      ...(unused.length === 0 ? [] : wrap(`not used: ${unused.join(', ')}`, WIDTH, '    ').map(pc.dim)),
    ]),
  ].join('\n');
