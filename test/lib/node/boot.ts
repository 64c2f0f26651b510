/** Runs the boot script in a real shell, with stubs for commands that change the node. */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Template } from 'aws-cdk-lib/assertions';
import { deployed } from '../resolve.ts';

export function scriptOf(template: Template): string {
  const { Resources } = template.toJSON();
  const [launchTemplate] = Object.values(template.findResources('AWS::EC2::LaunchTemplate'));
  return deployed(launchTemplate?.Properties.LaunchTemplateData.UserData, Resources);
}

export interface Boot {
  readonly status: number | null;
  /** Returns the commands in their order. */
  readonly calls: readonly string[];
  readonly stderr: string;
}

export const AGENT = join(import.meta.dirname, '../bundles/agent.mjs');

/** Boots a machine whose folders are in a temporary root. `programs`: additional programs of the image; null: it is missing. */
export function bootIn(root: string, text: string, programs: Readonly<Record<string, string | null>> = {}): Boot {
  const bin = join(root, 'bin');
  mkdirSync(bin, { recursive: true });
  for (const folder of ['dev', 'etc/systemd/system', 'usr/local/bin', 'var/lib']) {
    mkdirSync(join(root, folder), { recursive: true });
  }
  const log = join(root, 'calls');
  writeFileSync(log, '');
  const defaults: Record<string, string> = {
    // Copies the agent instead of a download. The last argument without flags is the target.
    aws: `for last; do :; done; case "$*" in *agent.mjs*) cp ${AGENT} "$last";; esac`,
    dnf: `case "$*" in *nodejs24*) printf '#!/bin/sh\\n' > ${bin}/node-24; chmod +x ${bin}/node-24;; esac`,
    systemctl: '',
    groupadd: '',
    useradd: '',
    usermod: '',
    docker: '',
    id: 'exit 1',
    sleep: '',
  };
  for (const [name, body] of Object.entries({ ...defaults, ...programs })) {
    rmSync(join(bin, name), { force: true });
    if (body !== null)
      writeFileSync(join(bin, name), `#!/bin/bash\necho "${name} $*" >> ${log}\n${body}\n`, { mode: 0o755 });
  }
  for (const name of ['bash', 'sh', 'cat', 'cp', 'ln', 'install', 'sha256sum', 'chmod', 'rm', 'grep', 'tee', 'touch']) {
    if (!existsSync(join(bin, name))) {
      writeFileSync(join(bin, name), `#!/bin/bash -p\nPATH=/usr/bin:/bin exec ${name} "$@"\n`);
      chmodSync(join(bin, name), 0o755);
    }
  }
  const moved = text.replaceAll(/(?<![\w/])\/(opt|etc|var\/lib|usr\/local|dev)\/(?!null)/g, `${root}/$1/`);
  const run = spawnSync('/bin/bash', ['-s'], { input: moved, env: { PATH: bin }, encoding: 'utf8' });
  const calls = readFileSync(log, 'utf8').replaceAll(`${root}/`, '/').trim().split('\n');
  return { status: run.status, calls, stderr: run.stderr };
}
