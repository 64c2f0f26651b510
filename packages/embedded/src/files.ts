/**
 * Provides the text of programs that the tools do not import, but hand to something else to run: scripts of web pages,
 * the runtime of emulated Lambda functions, the CDK app of `up`, and shell scripts.
 *
 * The build writes them to dist/embedded/, because the installed package has neither the sources nor esbuild. When the
 * tools run from source, each program is built in memory on first use, so a change needs no build.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

interface Source {
  /** The path from packages/. */
  readonly path: string;
  /** The platform for which a TypeScript program is bundled. A file without one is used as it is. */
  readonly platform?: 'browser' | 'node';
  /** The program imports these packages when it runs. */
  readonly external?: readonly string[];
}

const SOURCES = {
  'live-page.js': { path: 'live-page/src/browser/main.ts', platform: 'browser' },
  'sim-charts.js': { path: 'simulator/src/browser/charts.ts', platform: 'browser' },
  'sim-heat-map.js': { path: 'simulator/src/browser/heat-map.ts', platform: 'browser' },
  'lambda-bootstrap.mjs': { path: 'emulator/src/lambda/bootstrap.ts', platform: 'node' },
  'up-app.mjs': { path: '../bin/up-app.ts', platform: 'node', external: ['aws-cdk-lib', 'synkti'] },
  'end-to-end-app.mjs': { path: '../bin/end-to-end-app.ts', platform: 'node', external: ['aws-cdk-lib', 'synkti'] },
  'end-to-end-timer.mjs': {
    path: 'diagnostics/src/end-to-end/timer-function.ts',
    platform: 'node',
    external: ['@aws-sdk/*'],
  },
  'end-to-end-requests.mjs': { path: 'node-scripts/end-to-end/requests.ts', platform: 'node' },
  'end-to-end-job.py': { path: 'node-scripts/end-to-end/job.py' },
  'end-to-end-gpu.py': { path: 'node-scripts/end-to-end/gpu.py' },
  'reaper.sh': { path: 'emulator/src/machines/scripts/reaper.sh' },
  'systemctl.sh': { path: 'emulator/src/machines/scripts/systemctl.sh' },
  'journalctl.sh': { path: 'emulator/src/machines/scripts/journalctl.sh' },
  'node-init.sh': { path: 'rehearsal/src/boot/node-init.sh' },
  'run-start.sh': { path: 'node-scripts/run/start.sh' },
  'run-install.py': { path: 'node-scripts/run/install.py' },
  'run-bootstrap.py': { path: 'node-scripts/run/bootstrap.py' },
  'run-determinism.py': { path: 'node-scripts/run/determinism.py' },
  'run-pins.py': { path: 'node-scripts/run/pins.py' },
  'run-environment.py': { path: 'node-scripts/run/environment.py' },
  'run-cached-models.py': { path: 'node-scripts/run/cached_models.py' },
  'run-inputs.py': { path: 'node-scripts/run/inputs.py' },
  'run-sitecustomize.py': { path: 'node-scripts/run/sitecustomize.py' },
  'run-notebook.py': { path: 'node-scripts/run/notebook.py' },
  'synkti-__init__.py': { path: '../python/synkti/__init__.py' },
  'synkti-_errors.py': { path: '../python/synkti/_errors.py' },
  'synkti-_guards.py': { path: '../python/synkti/_guards.py' },
  'synkti-_open_files.py': { path: '../python/synkti/_open_files.py' },
  'synkti-_report.py': { path: '../python/synkti/_report.py' },
  'synkti-_snapshots.py': { path: '../python/synkti/_snapshots.py' },
  'synkti-_writers.py': { path: '../python/synkti/_writers.py' },
  'synkti-checkpoint.py': { path: '../python/synkti/checkpoint.py' },
  'synkti-_batches.py': { path: '../python/synkti/_batches.py' },
  'synkti-_due.py': { path: '../python/synkti/_due.py' },
  'synkti-_generators.py': { path: '../python/synkti/_generators.py' },
  'synkti-_parts.py': { path: '../python/synkti/_parts.py' },
  'synkti-_ranks.py': { path: '../python/synkti/_ranks.py' },
  'synkti-_state.py': { path: '../python/synkti/_state.py' },
  'synkti-_tensors.py': { path: '../python/synkti/_tensors.py' },
  'synkti-_trainers.py': { path: '../python/synkti/_trainers.py' },
  'synkti-_values.py': { path: '../python/synkti/_values.py' },
  'synkti-lightning.py': { path: '../python/synkti/lightning.py' },
  'synkti-transformers.py': { path: '../python/synkti/transformers.py' },
} as const satisfies Record<string, Source>;

export type EmbeddedName = keyof typeof SOURCES;

export const EMBEDDED_NAMES = Object.keys(SOURCES) as readonly EmbeddedName[];

const cache = new Map<EmbeddedName, string>();

export function embeddedFile(name: EmbeddedName): string {
  let text = cache.get(name);
  if (text === undefined) {
    // In a bundle, `import.meta.url` is a file in dist/.
    const built = new URL(`./embedded/${name}`, import.meta.url);
    text = existsSync(built) ? readFileSync(built, 'utf8') : buildFromSource(SOURCES[name]);
    cache.set(name, text);
  }
  return text;
}

function buildFromSource({ path, platform, external = [] }: Source): string {
  const packages = new URL('../..', import.meta.url);
  if (platform === undefined) return readFileSync(new URL(path, packages), 'utf8');
  // An import would put esbuild into the bundles.
  const esbuild = createRequire(import.meta.url)('esbuild') as typeof import('esbuild');
  const { outputFiles } = esbuild.buildSync({
    absWorkingDir: fileURLToPath(packages),
    entryPoints: [`./${path}`],
    bundle: true,
    platform,
    external: [...external],
    format: platform === 'browser' ? 'iife' : 'esm',
    target: 'es2022',
    write: false,
  });
  return outputFiles.map(({ text }) => text).join('');
}
