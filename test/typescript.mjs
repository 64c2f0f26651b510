/**
 * Lets Node.js import TypeScript in tests, so that Vitest does not transform each module. Imports and hot code take less CPU time. This
 * removes the types and keeps all positions, so stack traces need no source maps.
 */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import module, { register } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const isTypeScript = (url) => /\.ts(\?|$)/.test(url);
const ENTRY = new URL('../index.ts', import.meta.url).href;
/** Workers, child processes, and later runs share the transformed files. `npm ci` empties this folder. */
const CACHE = new URL('../node_modules/.cache/synkti/', import.meta.url);
/** A change of this file or of the pinned packages can change the result of a transformation. */
const VERSION = [import.meta.url, '../package.json'].map((path) => readFileSync(new URL(path, import.meta.url))).join();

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
  const cached = new URL(createHash('sha256').update(VERSION).update(source).digest('hex'), CACHE);
  const code = existsSync(cached) ? readFileSync(cached, 'utf8') : store(cached, await transform(source));
  return { format: 'module', source: code, shortCircuit: true };
}

async function transform(source) {
  const { code } = (await import('amaro')).transformSync(source, { mode: 'strip-only' });
  // Node.js 20 does not know `await using`.
  if (!/^ *await using /m.test(code)) return code;
  return (await (await import('esbuild')).transform(code, { target: 'node20' })).code;
}

function store(file, code) {
  try {
    mkdirSync(CACHE, { recursive: true });
    // Another process must never read half of a file.
    const draft = new URL(randomUUID(), CACHE);
    writeFileSync(draft, code);
    renameSync(draft, file);
  } catch {
    // The tests also run in a folder that they cannot write.
  }
  return code;
}
