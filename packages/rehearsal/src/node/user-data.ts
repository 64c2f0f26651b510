/**
 * Reads the user data of a node without running it, because this machine has neither its systemd nor its root user. The
 * result lists the downloads, digests, and programs, so that a rehearsal can do the same steps. Pure.
 */

import { createHash } from 'node:crypto';
import { dirname, isAbsolute, join } from 'node:path';
import { DeployError } from '@synkti/emulator';

export interface NodePlan {
  /** Program and arguments of the agent's unit, unchanged. */
  readonly command: readonly string[];
  /** Environment of the unit. */
  readonly environment: Readonly<Record<string, string>>;
  /** In the order of the user data. */
  readonly fetches: readonly Fetch[];
  /** Expected SHA-256 digests by path on the node. */
  readonly digests: ReadonlyMap<string, string>;
  /** Zip files to extract: source and target. */
  readonly unpacked: ReadonlyMap<string, string>;
  /** Links to Node.js that the user data creates. */
  readonly nodeLinks: readonly string[];
  readonly needsDocker: boolean;
  /** True if the node powers off when its agent keeps failing. */
  readonly endsOnFailure: boolean;
  readonly hasBootCommands: boolean;
  /** One sentence for each setting of the user that only a real boot applies. */
  readonly skipped: readonly string[];
}

export interface Fetch {
  readonly kind: 'file' | 'folder';
  readonly bucket: string;
  /** S3 key, or the prefix of a folder. */
  readonly key: string;
  /** Path on the node. */
  readonly path: string;
}

const BOOT_COMMANDS = '/etc/synkti/boot-commands';
/** By the file that lib/node/user-data.ts writes. */
const SKIPPED: Readonly<Record<string, string>> = {
  [BOOT_COMMANDS]: 'The nodes do not run machine.bootCommands. To run them, add --boot.',
  '/etc/synkti/proxy.env': 'The nodes do not use machine.proxy.',
};

const UNIT = /^\/etc\/systemd\/system\/([\w.@-]+)\.service$/;

/** @throws DeployError unless a service runs a downloaded file with a verified digest */
export function readUserData(text: string, where: string): NodePlan {
  const { lines, files } = withoutFiles(text);
  const fetches = lines.flatMap(fetchIn);
  const digests = new Map(
    lines.flatMap((line): [string, string][] => {
      const found = /^echo '([0-9a-f]{64}) {2}([^']+)' \| sha256sum --check\b/.exec(line);
      return found === null ? [] : [[found[2] ?? '', found[1] ?? '']];
    }),
  );
  const unpacked = new Map(
    lines.flatMap((line): [string, string][] => {
      const [program, ...words] = wordsOf(line);
      const at = words.indexOf('-d');
      const archive = words.find((word) => word.endsWith('.zip'));
      return program === 'unzip' && archive !== undefined && at >= 0 ? [[archive, words[at + 1] ?? '']] : [];
    }),
  );
  const nodeLinks = lines.flatMap((line) => {
    const link = /^ln -sf "\$\(command -v "\$node"\)" (\/\S+)$/.exec(line)?.[1];
    return link === undefined ? [] : [link];
  });
  const enabled = lines.flatMap((line) => /^systemctl enable --now ([\w.@-]+)\.service$/.exec(line)?.[1] ?? []);
  for (const [path, unit] of files) {
    const name = UNIT.exec(path)?.[1];
    if (name === undefined || !enabled.includes(name)) continue;
    const command = wordsOf(settingOf(unit, 'ExecStart') ?? '');
    if (!command.some((word) => digests.has(word) && fetches.some((fetch) => fetch.path === word))) continue;
    return {
      command,
      environment: environmentOf(unit, where),
      fetches,
      digests,
      unpacked,
      nodeLinks,
      needsDocker: lines.includes('systemctl enable --now docker'),
      endsOnFailure: settingOf(unit, 'OnFailure') !== undefined,
      hasBootCommands: files.some(([written]) => written === BOOT_COMMANDS),
      skipped: files.flatMap(([written]) => SKIPPED[written] ?? []),
    };
  }
  throw new DeployError(
    'UNSUPPORTED',
    `Cannot rehearse the user data of ${where}: it must enable a service that runs a file from S3 with a digest checked by sha256sum.`,
  );
}

/** Removes files that `cat > path <<'EOF'` writes, and returns them. */
function withoutFiles(text: string): { lines: string[]; files: [path: string, lines: string[]][] } {
  const lines: string[] = [];
  const files: [string, string[]][] = [];
  let open: { path: string; end: string; lines: string[] } | null = null;
  for (const line of text.split('\n')) {
    if (open === null) {
      const start = /^cat > (\/\S+) <<'(\w+)'$/.exec(line);
      if (start === null) lines.push(line);
      else open = { path: start[1] ?? '', end: start[2] ?? '', lines: [] };
    } else if (line === open.end) {
      files.push([open.path, open.lines]);
      open = null;
    } else open.lines.push(line);
  }
  return { lines, files };
}

/** Finds `aws s3 cp s3://bucket/key path` and `aws s3 sync s3://bucket/prefix path`, also after `retry`. */
function fetchIn(line: string): Fetch[] {
  const words = wordsOf(line);
  if (words[0] === 'retry') words.shift();
  const [aws, s3, verb, ...rest] = words;
  if (aws !== 'aws' || s3 !== 's3' || (verb !== 'cp' && verb !== 'sync')) return [];
  const from = rest.findIndex((word) => word.startsWith('s3://'));
  const [, bucket, key] = /^s3:\/\/([^/]+)\/(.*)$/.exec(rest[from] ?? '') ?? [];
  const path = rest[from + 1];
  if (bucket === undefined || key === undefined || path === undefined) return [];
  return [{ kind: verb === 'cp' ? 'file' : 'folder', bucket, key, path }];
}

const settingOf = (unit: readonly string[], name: string): string | undefined =>
  unit.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1);

function environmentOf(unit: readonly string[], where: string): Record<string, string> {
  const environment: Record<string, string> = {};
  for (const line of unit.filter((one) => one.startsWith('Environment='))) {
    for (const word of wordsOf(line.slice('Environment='.length))) {
      const at = word.indexOf('=');
      if (at <= 0)
        throw new DeployError('UNSUPPORTED', `The user data of ${where} has an invalid Environment line: ${word}.`);
      environment[word.slice(0, at)] = word.slice(at + 1);
    }
  }
  return environment;
}

/** Splits a shell line into words. It supports quotes but expands no variables. */
export function wordsOf(line: string): string[] {
  const words: string[] = [];
  for (const [whole] of line.matchAll(/(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\])+/g)) {
    words.push(
      whole.replaceAll(
        /'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.)/g,
        (_part, single, double: string | undefined, escaped) =>
          single ?? double?.replaceAll(/\\(["\\$`])/g, '$1') ?? escaped,
      ),
    );
  }
  return words;
}

export const sha256 = (bytes: Uint8Array | string): string => createHash('sha256').update(bytes).digest('hex');

/** Folder on this machine for the files of all nodes. They share one copy of each file. */
export const nodeFilesDir = (runDir: string): string => join(runDir, 'node-files');

/** Folder for the files of one download. */
export const folderOf = (directory: string, { bucket, key }: Fetch): string =>
  join(directory, sha256(`${bucket}/${key}`).slice(0, 16));

/** Path of a downloaded file, for downloads of kind `file`. */
export const fileOf = (directory: string, fetch: Fetch): string =>
  join(folderOf(directory, fetch), fetch.path.split('/').at(-1) ?? 'file');

/** Converts a path on the node to a path on this machine. Null: the user data does not create it. */
export function hereOf(plan: NodePlan, path: string, directory: string): string | null {
  if (plan.nodeLinks.includes(path)) return process.execPath;
  if (!isAbsolute(path)) return null;
  for (const fetch of plan.fetches) {
    if (fetch.kind === 'file' && fetch.path === path) return fileOf(directory, fetch);
    if (fetch.kind === 'file' && dirname(fetch.path) === path) return folderOf(directory, fetch);
    const root = fetch.kind === 'folder' ? fetch.path : plan.unpacked.get(fetch.path);
    if (root === undefined) continue;
    const base = root.replace(/\/+$/, '');
    if (path === base || path.startsWith(`${base}/`)) return join(folderOf(directory, fetch), path.slice(base.length));
  }
  return null;
}
