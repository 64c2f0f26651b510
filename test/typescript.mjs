/**
 * Lets Node.js import TypeScript in tests, so that Vitest does not transform each module. Imports and hot code take less CPU time. This
 * removes the types and keeps all positions, so stack traces need no source maps.
 */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import module, { register } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isMainThread } from 'node:worker_threads';

const isTypeScript = (url) => /\.ts(\?|$)/.test(url);
const ENTRY = new URL('../cluster/temporary/entry.ts', import.meta.url).href;
/** Shared by the processes of a test run, which load mostly the same files. `npm ci` deletes it. */
const CACHE = fileURLToPath(new URL('../node_modules/.cache/synkti-tests', import.meta.url));

// Node.js loads this file again in the thread that calls the functions below.
if (isMainThread) register(import.meta.url);
// Vitest enables source maps. They slow down each `new Error()`, and the positions are right without them.
process.setSourceMapsEnabled = () => {};
if (module.setSourceMapsSupport !== undefined) module.setSourceMapsSupport = () => {};

export function resolve(specifier, context, next) {
  // The examples import the package by its name. In tests, this is the source.
  if (specifier === 'synkti') return { url: ENTRY, shortCircuit: true };
  if (specifier.startsWith('.') && specifier.endsWith('.js') && isTypeScript(context.parentURL ?? '')) {
    const url = new URL(specifier.replace(/js$/, 'ts'), context.parentURL);
    if (existsSync(url)) return { url: url.href, shortCircuit: true };
  }
  return next(specifier, context);
}

export async function load(url, context, next) {
  if (!isTypeScript(url)) return next(url, context);
  const source = readFileSync(new URL(url), 'utf8');
  const cached = join(CACHE, createHash('sha256').update(source).digest('hex'));
  if (!existsSync(cached)) {
    const { code } = (await import('amaro')).transformSync(source, { mode: 'strip-only' });
    // Other processes must not see a part of the file.
    const own = `${cached}.${randomUUID()}`;
    mkdirSync(CACHE, { recursive: true });
    writeFileSync(own, /^ *await using /m.test(code) ? await lower(code) : code);
    renameSync(own, cached);
  }
  return { format: 'module', source: readFileSync(cached, 'utf8'), shortCircuit: true };
}

/** Node.js 20 does not know `await using`. */
const lower = async (code) => (await (await import('esbuild')).transform(code, { target: 'node20' })).code;
