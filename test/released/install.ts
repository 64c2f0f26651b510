/** Gives the user of a journey a built package, with the CDK of this checkout. Other journeys test real installations. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, type User } from '../integ/journeys/shell.ts';

const PEERS = ['aws-cdk-lib', 'constructs'];

/** Lets the apps in a folder import the package. @param root this checkout, or the result of `buildRelease` */
export function linkPackage(folder: string, root: string): void {
  const modules = join(folder, 'node_modules');
  mkdirSync(join(modules, '.bin'), { recursive: true });
  symlinkSync(root, join(modules, 'synkti'));
  symlinkSync(join(root, 'dist/synkti.mjs'), join(modules, '.bin/synkti'));
  for (const name of PEERS) symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
}

/** Also puts `synkti` on the PATH. */
export function linkThisVersion(user: User): void {
  linkPackage(user.folder, ROOT);
  user.environment.PATH = `${join(user.folder, 'node_modules/.bin')}:${user.environment.PATH}`;
}

/** Fills the cache in which `synkti up` would install the CDK. A release that pins other versions still installs its own. */
export function linkCdkOfUp(user: User): void {
  const { devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const versions = ['aws-cdk', ...PEERS].map((name) => devDependencies[name]);
  user.environment.XDG_CACHE_HOME = join(user.folder, 'cache');
  const folder = join(user.environment.XDG_CACHE_HOME, 'synkti', `cdk-${versions.join('-')}`);
  mkdirSync(folder, { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
}
