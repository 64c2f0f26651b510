/**
 * The jsii assembly of a release describes the types that its users have. jsii is slow, so this folder stores the assembly
 * of the newest release. After you add a release, run `npx tsx test/released/assembly.ts`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { withSources } from './build.js';
import { releaseOf, type Version } from './releases.js';

const fileOf = (version: Version): string => join(import.meta.dirname, `${version}.jsii.gz`);

/** Returns the text of the release's `.jsii`. */
export const assemblyOf = (version: Version): string =>
  existsSync(fileOf(version)) ? String(gunzipSync(readFileSync(fileOf(version)))) : compile(version);

const compile = (version: Version): string =>
  withSources(version, (cwd) => {
    const jsii = join(cwd, 'node_modules/.bin/jsii');
    execFileSync(jsii, ['--silence-warnings=reserved-word'], { cwd, stdio: ['ignore', 2, 2] });
    return readFileSync(join(cwd, '.jsii'), 'utf8');
  });

if (process.argv[1] === import.meta.filename) {
  const { version } = releaseOf();
  writeFileSync(fileOf(version), gzipSync(JSON.stringify(JSON.parse(compile(version))), { level: 9 }));
}
