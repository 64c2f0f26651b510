/**
 * A project's settings can come from a stranger's repository, so they pass a secret only after the user has passed it
 * once. Each consent is a file outside the project, which keeps commands that run side by side from losing one.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import type { Cluster } from '@synkti/client';
import { messageOf } from '@synkti/core/text/error-message';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { digestOf } from '../../tasks/data/local-data.ts';
import type { TaskFlags } from '../../tasks/submit/task-flags.ts';
import { projectRoot } from '../project.ts';
import { textsAt } from '../tables.ts';
import type { Defaults } from './apply.ts';

type Target = Pick<Cluster, 'name' | 'spec' | 'session'>;

function consentFile({ name: cluster, spec, session }: Target, folder: string, secret: string) {
  const { XDG_STATE_HOME: state = '' } = process.env;
  // The bucket tells accounts apart. The local cluster gets another port at each start.
  const place = session.local ? {} : { region: session.region, endpoint: session.endpoint, bucket: spec.bucket };
  const text = JSON.stringify({ secret, folder, cluster, ...place });
  const base = isAbsolute(state) ? state : join(homedir(), '.local', 'state');
  return { path: join(base, 'synkti', 'secret-consents', digestOf(text)), text };
}

/** @throws UserError if the settings pass a secret that the user has never passed for their folder and this cluster */
export function requireConsent(cluster: Target, defaults: Defaults | null): void {
  if (defaults === null) return;
  const names = textsAt(defaults.flags, 'secret').filter(
    (name) => !existsSync(consentFile(cluster, defaults.folder, name).path),
  );
  if (names.length === 0) return;
  const [secrets, them] = names.length === 1 ? ['secret', 'it'] : ['secrets', 'them'];
  throw new UserError(
    `${defaults.source} asks for the ${secrets} ${several(names)} of the cluster ${cluster.name}, so this project's code could read ${them}.\nIf you trust it, add ${names.map((name) => `--secret ${name}`).join(' ')} once. Synkti remembers that for this directory and cluster.\nTo run without the project's secrets, add --secret none`,
  );
}

/** Remembers the cluster's secrets that the user has passed. The run needs no such record, so a failure is only noted. */
export function recordConsent(
  cluster: Target,
  typed: TaskFlags,
  defaults: Defaults | null,
  onNote: (text: string) => void,
): void {
  const folder = defaults?.folder ?? projectRoot(String(typed.workdir ?? '.'));
  try {
    // `NAME=ARN` is another secret.
    for (const name of textsAt(typed, 'secret').filter((one) => !one.includes('=') && one !== 'none')) {
      const { path, text } = consentFile(cluster, folder, name);
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      writeFileSync(path, `${text}\n`);
    }
  } catch (error) {
    if (defaults !== null) onNote(`cannot remember --secret, so pass it again next time: ${messageOf(error)}.`);
  }
}
