/**
 * The names that users write in programs, scripts, and dashboards. The text file in this folder has those of the previous
 * release. To make it, run this in a checkout of that release: `node test/released/public-names.ts > VERSION.txt`.
 */

import { programFor } from '@synkti/cli';
import { EVENTS } from '@synkti/core/fallback/cluster-events';
import { METRICS } from '@synkti/core/metrics';
import { isTest, sources } from '../sources.ts';

/** One line per subject: `status: --cluster --json`. */
export async function publicNames(): Promise<string[]> {
  const entries = {
    synkti: 'index.ts',
    'synkti/temporary': 'lib/temporary/index.ts',
    'synkti/sim': 'packages/simulator/api/index.ts',
  };
  const files = new Map(
    sources(['index.ts', 'agent', 'lib', 'packages/simulator/api']).map(({ path, text }) => [path, text]),
  );
  const inAgent = [...files].filter(([path]) => path.startsWith('agent/') && !isTest(path)).map(([, text]) => text);
  return [
    ...Object.entries(entries).map(([name, path]) => line(name, exportsOf(path, files))),
    ...(await commandLines()),
    line(
      'variables',
      inAgent.flatMap((text) => [...text.matchAll(/(?:^ +|\{ |, )(SYNKTI_\w+): /gm)].map(([, name = '']) => name)),
    ),
    line('metrics', Object.keys(METRICS)),
    line('events', EVENTS),
    line(
      'alarms',
      [...(files.get('lib/monitoring/alarms.ts') ?? '').matchAll(/^ +id: '(\w+)'/gm)].map(([, name = '']) => name),
    ),
  ];
}

const line = (subject: string, names: readonly string[]): string =>
  `${subject}: ${[...new Set(names)].sort().join(' ')}`;

/** Follows `export *`. */
function exportsOf(path: string, files: ReadonlyMap<string, string>): string[] {
  const text = files.get(path) ?? '';
  const lists = [...text.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(([, list = '']) => list.split(','));
  const own = /^export (?:declare |abstract )*(?:async )?(?:class|const|function|interface|type|enum) (\w+)/gm;
  const others = [...text.matchAll(/^export \* from '(.+)\.ts'/gm)].flatMap(([, from = '']) =>
    exportsOf(new URL(`${from}.ts`, `file:///${path}`).pathname.slice(1), files),
  );
  const listed = lists.map((one) => one.replace(/\btype\b/, '').trim()).filter((one) => one !== '');
  return [...listed, ...[...text.matchAll(own)].map(([, name = '']) => name), ...others];
}

async function commandLines(): Promise<string[]> {
  type Command = Awaited<ReturnType<typeof programFor>>;
  const lines = (command: Command, path: string): string[] => [
    line(path, [
      ...command.registeredArguments.map((argument) => argument.name()),
      ...command.options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat()),
    ]),
    ...command.commands.flatMap((one) => (one.name() === 'help' ? [] : lines(one, `${path} ${one.name()}`))),
  ];
  return lines(await programFor('all'), 'synkti');
}

if (process.argv[1] === import.meta.filename) {
  for (const text of await publicNames()) process.stdout.write(`${text}\n`);
}
