/**
 * Builds self-contained esbuild bundles in dist/. Users install no dependencies, so it also writes the license notices of all
 * bundled packages and a bill of materials.
 */
import { chmod, copyFile, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { EMBEDDED_NAMES, embeddedFile } from '@synkti/embedded';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild';
import {
  fewerErrorClasses,
  narrowEntryPoints,
  noCredentialChain,
  noEventStreams,
  noSpareClasses,
  plainTunnels,
  sdkImports,
  sdkSchemas,
} from './esbuild-plugins.ts';
import { type BundledPackage, sbomOf } from './sbom.ts';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const dist = join(root, 'dist');

/** SDK packages mix ESM with CommonJS, so the bundles need `require`. */
const REQUIRE_BANNER = "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);";

/**
 * Starts the command line with `node --`. Node.js otherwise reads `--env-file` of the command line itself. The second
 * line is a command for the shell, and a text with a comment for Node.js.
 */
const START = `#!/bin/sh\n':' //; exec node -- "$0" "$@"`;

/** The simulator's reports contain this file. */
const PLOTLY = 'node_modules/plotly.js-basic-dist-min';

const product = await packageIn('.');

const common: BuildOptions = {
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  format: 'esm',
  // Nodes have this version, and a rehearsal can use it too.
  target: 'node24',
  // ESM builds of the SDK make the bundles 33% to 50% smaller.
  mainFields: ['module', 'main'],
  legalComments: 'none',
  metafile: true,
  logLevel: 'warning',
  banner: { js: REQUIRE_BANNER },
  define: { SYNKTI_VERSION: JSON.stringify(product.version) },
  plugins: [sdkSchemas, sdkImports, narrowEntryPoints],
};

/** jsii compiles lib/ to a folder beside the bundles. Import it from there, so that each class exists only once. */
const compiledLib: Plugin = {
  name: 'compiled-lib',
  setup: (esbuild) => {
    esbuild.onResolve({ filter: /^\..*\/index\.ts$/ }, ({ resolveDir, path }) =>
      join(resolveDir, path) === join(root, 'lib/index.ts') ? { path: './lib/index.js', external: true } : null,
    );
  },
};

/** Lambda functions bundle their SDK clients, because the copy in the runtime loads more slowly and can change. */
const LAMBDAS = ['interruption', 'termination', 'reconciler', 'lifecycle', 'states'];

const ON_AWS: BuildOptions = { minify: true, plugins: [sdkSchemas, noCredentialChain] };

const PROGRAMS = ['service', 'isolate', 'chain', 'engine'];

const LAMBDA_SDK = 'cloudformation ec2 elastic-load-balancing-v2 eventbridge iam s3 secrets-manager ssm sts'
  .split(' ')
  .map((name) => `client-${name}`);

/** The bundles of a group have the same options. esbuild parses each source only once per group. */
interface Group {
  readonly entry: string | readonly string[];
  readonly out: string | readonly string[];
  readonly options?: BuildOptions;
}

const groups: readonly Group[] = [
  {
    entry: ['bin/synkti.ts', 'packages/local-cluster/src/main.ts', 'packages/cli/src/python/main.ts'],
    out: ['synkti.mjs', 'local-cluster.mjs', 'python-bridge.mjs'],
    // Split into chunks, so that each command loads only its own code.
    options: {
      banner: { js: `${START}\n${REQUIRE_BANNER}` },
      minifySyntax: true,
      splitting: true,
      chunkNames: 'synkti-[hash]',
    },
  },
  {
    entry: 'agent/main.ts',
    out: 'agent.mjs',
    // Loads the modules of Node.js with `require`. An `import` reads all their exports, and those of node:http load the
    // library of `fetch`.
    options: {
      ...ON_AWS,
      format: 'iife',
      supported: { 'dynamic-import': false },
      define: { ...common.define, SYNKTI_TRANSFER_PROGRAM: JSON.stringify(await transferProgram()) },
    },
  },
  {
    entry: LAMBDAS.map((name) => `lambda/${name}.ts`),
    out: LAMBDAS.map((name) => `lambda/${name}/index.mjs`),
    options: {
      ...ON_AWS,
      plugins: [fewerErrorClasses, noEventStreams, noSpareClasses, plainTunnels, ...(ON_AWS.plugins ?? [])],
    },
  },
  { entry: 'agent/relay/main.ts', out: 'relay.mjs', options: { minify: true } },
  // The command line starts sim-worker.mjs as a worker thread.
  {
    entry: ['packages/simulator/src/campaign/worker.ts', 'packages/simulator/api/index.ts'],
    out: ['sim-worker.mjs', 'sim.mjs'],
  },
  // The package's entry point. It and temporary.mjs share a chunk, so that both export the same TemporaryClusterError.
  {
    entry: ['index.ts', 'lib/temporary/index.ts'],
    out: ['index.mjs', 'temporary.mjs'],
    options: {
      splitting: true,
      chunkNames: 'temporary-[hash]',
      external: ['aws-cdk-lib', 'constructs'],
      plugins: [sdkSchemas, compiledLib, narrowEntryPoints],
    },
  },
  // Programs for the nodes of a rehearsal.
  {
    entry: PROGRAMS.map((name) => `packages/rehearsal/src/programs/${name}.ts`),
    out: PROGRAMS.map((name) => `${name}.mjs`),
    options: { banner: {} },
  },
  // Lambda functions of users, and of the CDK, use the SDK of the runtime. Rehearsals provide the clients that work there.
  {
    entry: LAMBDA_SDK.map((name) => `@aws-sdk/${name}`),
    out: LAMBDA_SDK.map((name) => `lambda-sdk/@aws-sdk/${name}/index.js`),
    options: { minify: true, splitting: true, chunkNames: 'lambda-sdk-[hash]', outExtension: {} },
  },
];

await mkdir(dist, { recursive: true });
const packages = new Set<string>();
async function make({ entry, out, options }: Group): Promise<void> {
  const outs = [out].flat();
  const entryPoints = Object.fromEntries(
    [entry].flat().map((path, i) => [outs[i]?.replace(/\.m?js$/, '') ?? '', path]),
  );
  const result = await build({ ...common, outExtension: { '.js': '.mjs' }, ...options, entryPoints, outdir: dist });
  for (const name of bundledPackages(result.metafile as Metafile)) packages.add(name);
  if (options?.splitting === true) await dropOldParts(result.metafile as Metafile, String(options.chunkNames));
}
await Promise.all(groups.map(make));
// The launchers that jsii generates for other languages run this file directly.
await chmod(join(dist, 'synkti.mjs'), 0o755);
await synthesize();
await mkdir(join(dist, 'embedded'), { recursive: true });
for (const name of EMBEDDED_NAMES) await writeFile(join(dist, 'embedded', name), embeddedFile(name));
await copyFile(join(root, PLOTLY, 'plotly-basic.min.js'), join(dist, 'plotly-basic.min.js'));
// The script of the live page contains uPlot.
packages.add(PLOTLY).add('node_modules/uplot');
const folders = [...packages].sort();
await rm(join(dist, 'NOTICES.txt'), { force: true });
await writeFile(join(dist, 'NOTICES.txt'), await notices(folders));
const sbom = sbomOf(product, await Promise.all(folders.map(packageIn)));
await writeFile(join(dist, 'sbom.cdx.json'), `${JSON.stringify(sbom, null, 2)}\n`);

/** Writes the template of rehearsals and its asset manifest, which refers to the bundles. */
async function synthesize(): Promise<void> {
  const outdir = await mkdtemp(join(tmpdir(), 'synkti-build-'));
  // The validation of the template takes longer than the build. test/lib validates the construct.
  process.env.CDK_VALIDATION = 'false';
  // The construct compiles with other options, so this import has no types.
  const { synthesizeRehearsed } = await import(pathToFileURL(join(root, 'bin/rehearsed.ts')).href);
  synthesizeRehearsed(outdir);
  await mkdir(join(dist, 'stack'), { recursive: true });
  for (const name of (await readdir(outdir)).filter((file) => /\.(template|assets)\.json$/.test(file))) {
    const text = JSON.stringify(JSON.parse(await readFile(join(outdir, name), 'utf8')));
    await writeFile(join(dist, 'stack', name), text.replaceAll(`"${dist}/`, '"../'));
  }
  await rm(outdir, { recursive: true });
}

async function packageIn(folder: string): Promise<BundledPackage> {
  const { name, version, license } = JSON.parse(await readFile(join(root, folder, 'package.json'), 'utf8'));
  return { name, version, license };
}

/** Deletes chunks of an earlier build. This is the last step, because a running program may still load them. */
async function dropOldParts(metafile: Metafile, chunkNames: string): Promise<void> {
  const isPart = new RegExp(`^${chunkNames.replace('[hash]', '[A-Z0-9]{8}')}\\.m?js$`);
  const made = new Set(Object.keys(metafile.outputs).map((path) => basename(path)));
  for (const file of await readdir(dist)) {
    if (isPart.test(file) && !made.has(file)) await rm(join(dist, file));
  }
}

/** Finds the packages in a bundle. */
function bundledPackages(metafile: Metafile): Set<string> {
  const found = new Set<string>();
  for (const output of Object.values(metafile.outputs)) {
    for (const [input, { bytesInOutput }] of Object.entries(output.inputs)) {
      const folder = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(input)?.[1];
      if (folder !== undefined && bytesInOutput > 0) found.add(folder);
    }
  }
  return found;
}

async function notices(folders: readonly string[]): Promise<string> {
  const parts: string[] = ['The bundles in this folder contain code from these packages.\n'];
  for (const folder of folders) {
    const { name, version, license } = await packageIn(folder);
    parts.push(`${'-'.repeat(80)}\n${name} ${version} (${license})\n\n${await licenseText(join(root, folder))}`);
  }
  return parts.join('\n');
}

async function licenseText(folder: string): Promise<string> {
  for (const file of ['LICENSE', 'LICENSE.md', 'LICENSE.txt', 'license', 'license.md', 'LICENCE', 'License']) {
    try {
      return await readFile(join(folder, file), 'utf8');
    } catch {
      // Try the next file name.
    }
  }
  return `(no license file in ${relative(root, folder)})\n`;
}
