/** The user's package indexes, proxies, certificates, and GPUs, for the tasks of a node on this machine. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { VISIBLE_GPUS } from '@synkti/core/sizes/gpus';
import { stringify } from 'smol-toml';
import { visibleGpus } from './gpus.ts';
import { absolute, pipVariables } from './pip-settings.ts';
import { type UvTable, uvIndexes, uvTable } from './uv-settings.ts';

/** These can contain passwords, so they belong in no message and on no command line. */
export interface UserSettings {
  readonly variables: Readonly<Record<string, string>>;
  readonly uv: UvTable;
}

export const PROXY = /^(https?|all|no|pip)_proxy$/i;
const FILE = /^(SSL_(CERT_FILE|CLIENT_CERT)|(CURL|REQUESTS)_CA_BUNDLE|GIT_SSL_CAINFO|NODE_EXTRA_CA_CERTS)$/;
const OTHER =
  /^(SSL_CERT_DIR|CUDA_DEVICE_ORDER|UV_(INDEX(_\w+)?|DEFAULT_INDEX|EXTRA_INDEX_URL|FIND_LINKS|INSECURE_HOST|KEYRING_PROVIDER|NATIVE_TLS|SYSTEM_CERTS))$/;

/** @param python the user's interpreter, if it is not the one on the PATH */
export function readSettings(
  env: NodeJS.ProcessEnv = process.env,
  python?: string,
  onNote?: (text: string) => void,
): UserSettings {
  const home = env.HOME || homedir();
  const [variables, uv] = [pipVariables(env, home, python), uvTable(env, home, onNote)];
  for (const [name, value] of Object.entries(env)) {
    if (value && FILE.test(name)) variables[name] = absolute(value, home);
    if (value && (PROXY.test(name) || OTHER.test(name))) variables[name] = value;
  }
  // An empty value hides all GPUs.
  if (env.CUDA_VISIBLE_DEVICES !== undefined) variables.CUDA_VISIBLE_DEVICES = env.CUDA_VISIBLE_DEVICES;
  // Both tools look for the login of a private index in this file.
  const netrc = absolute(env.NETRC || '~/.netrc', home);
  if (/index/i.test(Object.keys(variables) + stringify(uv)) && existsSync(netrc)) variables.NETRC = netrc;
  return { variables, uv };
}

/** Returns the names of the settings that differ. */
export function changedSettings(one: UserSettings, other: UserSettings): string[] {
  const names = Object.keys({ ...one.variables, ...other.variables });
  const changed = names.filter((name) => one.variables[name] !== other.variables[name]).sort();
  return stringify(one.uv) === stringify(other.uv) ? changed : [...changed, 'uv.toml'];
}

/**
 * Returns the variables for an agent, which its setups and its process tasks inherit.
 * @param folder receives a file for uv, and must last as long as the node
 */
export function userVariables(
  folder: string,
  { variables, uv }: UserSettings = readSettings(),
): Record<string, string> {
  const file = join(folder, 'uv', 'uv.toml');
  mkdirSync(join(folder, 'uv'), { recursive: true, mode: 0o700 });
  writeFileSync(file, stringify(uv), { mode: 0o600 });
  const hasSelection = variables.CUDA_VISIBLE_DEVICES !== undefined;
  return {
    ...variables,
    // uv takes the file for that of the system, so a project's settings come first. Its own variables would override them.
    ...(Object.keys(uv).length > 0 && { XDG_CONFIG_DIRS: [folder, '/etc/xdg'].join(delimiter) }),
    // packages/node-scripts/run/install.py reads this.
    SYNKTI_USER_UV: JSON.stringify({ file, ...uvIndexes(uv, variables) }),
    ...(hasSelection && {
      [VISIBLE_GPUS]: visibleGpus(variables)
        .flatMap(({ index }) => index ?? [])
        .join(','),
    }),
  };
}
