/**
 * An environment does not record the index of a package. So if the cluster lacks the user's private index, `--active`
 * would install a stranger's package of the same name from PyPI.
 */

import { indexPlaces, readSettings, type UserSettings } from '@synkti/client/local';
import type { Advice } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { readTextOrEmpty } from './dependencies/environment.ts';
import { foldersUpToRoot } from './dependencies/source.ts';
import type { RunPlan } from './plan.ts';

const INDEX_VARIABLE = /^(PIP|UV)_(INDEX|DEFAULT_INDEX|(EXTRA_)?INDEX_URL)$/;
/** These have only packages whose names their owners hold on PyPI too. */
const PUBLIC_HOST = /(^|\.)(pypi\.org|pypi\.python\.org|pytorch\.org|nvidia\.com)$/;

/** A URL can have a password, so only its host is ever shown. */
const hostsIn = (text: string): string[] =>
  [...text.matchAll(/https?:\/\/(?:[^\s/]*@)?([\w.-]+)/g)].map(([, host = '']) => host);

/** @param provided the names of the variables and secrets that the cluster gives to every task */
export function privateIndexAdvice(
  { project, wanted }: Pick<RunPlan, 'project' | 'wanted'>,
  provided: readonly string[],
  settings?: UserSettings,
): Advice[] {
  if (!wanted.active || provided.some((name) => INDEX_VARIABLE.test(name))) return [];
  const { variables, uv } = settings ?? readSettings(process.env, wanted.interpreter);
  const places = Object.entries(variables).flatMap(([name, value]) => (INDEX_VARIABLE.test(name) ? value : []));
  const ofProject = foldersUpToRoot(project).flatMap(({ path }) =>
    ['requirements.txt', 'uv.toml', 'pyproject.toml']
      .flatMap((name) => (project.has(`${path}/${name}`) ? readTextOrEmpty(project.root, path, name).split('\n') : []))
      .flatMap((line) => (/^\s*(-i\b|(--)?(extra-)?index-url|url\s*=)/.test(line) ? hostsIn(line) : [])),
  );
  const hosts = [...new Set(hostsIn([...places, ...indexPlaces(uv)].join(' ')))].filter(
    (host) => !PUBLIC_HOST.test(host) && !ofProject.includes(host),
  );
  if (hosts.length === 0) return [];
  return [
    {
      text: `your pip or uv uses the index ${several(hosts)}, which the cluster lacks. A node could install a stranger's package from PyPI in place of a private one.`,
      fix: 'Give the cluster the secret PIP_INDEX_URL or PIP_EXTRA_INDEX_URL: see "Use a private package index" in docs/dependencies.md. Go without the index only if it is a mirror of PyPI.',
      refusal: { without: 'private-index' },
    },
  ];
}
