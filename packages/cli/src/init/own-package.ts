/** The package of Synkti that runs this command. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';

export interface OwnPackage {
  readonly root: string;
  readonly version: string;
  /** The name of the file that `npm pack` writes. */
  readonly packedName: string;
  /** The packages that the construct imports, with the ranges of versions that it accepts. */
  readonly peers: Readonly<Record<string, string>>;
  /** All other packages that an app needs, with ranges of versions. */
  readonly companions: Readonly<Record<string, string>>;
  /** These are the exact versions of the CDK's packages with which this release was tested. */
  readonly pinnedCdk: Readonly<Record<string, string>>;
}

export function ownPackage(): OwnPackage {
  const root = packageRoot();
  const { version, peerDependencies, devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const programs = ['aws-cdk', 'tsx'].map((name) => [name, `^${devDependencies[name]}`]);
  const companions = { ...peerDependencies, ...Object.fromEntries(programs) };
  const pinnedCdk = Object.fromEntries(
    ['aws-cdk', ...Object.keys(peerDependencies)].map((name) => [name, devDependencies[name]]),
  );
  return { root, version, packedName: `synkti-${version}.tgz`, peers: peerDependencies, companions, pinnedCdk };
}

/**
 * Packs this package into a project that does not depend on it yet. Synkti is not on npm, where its name could belong to a
 * stranger, and a link to this folder would not find the project's CDK.
 *
 * @throws UserError
 */
export function packInto(folder: string, { root }: OwnPackage): void {
  const advice =
    'Install the packed package in this folder, and run this command again:\n  npm install PATH/synkti-*.tgz';
  if (!existsSync(join(root, 'dist/lib/index.js'))) {
    throw new UserError(`This copy of Synkti lacks the construct, which npm pack builds.\n${advice}`);
  }
  const args = ['pack', '--ignore-scripts', '--loglevel=error', '--pack-destination', folder];
  const { status, stderr, error } = spawnSync('npm', args, { cwd: root, encoding: 'utf8' });
  if (status === 0) return;
  throw new UserError(`Cannot copy Synkti with npm pack: ${error?.message ?? stderr.trim()}\n${advice}`);
}
