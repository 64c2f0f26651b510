import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/**
 * Bundles the program of the transfer processes. The agent contains it as text, so nodes download no second file, and
 * both always come from the same build.
 */
export async function transferProgram(): Promise<string> {
  const { version } = JSON.parse(await readFile(new URL('../../../package.json', import.meta.url), 'utf8'));
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL('../../../agent/transfer/main.ts', import.meta.url))],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    // The ES modules of the signer let the bundler drop what it does not use.
    mainFields: ['module', 'main'],
    target: 'node24',
    define: { SYNKTI_VERSION: JSON.stringify(version) },
    minify: true,
    write: false,
  });
  return outputFiles.map(({ text }) => text).join('');
}
