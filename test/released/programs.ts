/** Loads the CDK apps of a release, so that they can run with its own construct and with this one. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import type { App } from 'aws-cdk-lib';
import { build } from 'esbuild';

export type Library = typeof import('../../lib/index.ts');
/** Adds the stacks of a program to the app. */
export type Program = (app: App, synkti: Library) => void;

export interface Released {
  readonly library: Library;
  readonly programs: ReadonlyMap<string, Program>;
  /** The TypeScript files in examples/cdk that no program runs. */
  readonly unusedExamples: readonly string[];
}

const ROOT = join(import.meta.dirname, '../..');
const require = createRequire(import.meta.url);

/** The apps that complete examples, which are functions, with their arguments. */
const APPS = [
  ['examples/cdk/company/app.ts'],
  ['test/lib/engines-app.ts', 'dask'],
  ['test/lib/engines-app.ts', 'torchrun'],
  ['test/lib/sqs-worker-app.ts'],
] as const;

/** @param folder an empty folder, which must exist as long as the programs run */
export async function loadRelease(commit: string, folder: string): Promise<Released> {
  const paths = ['core', 'lib', 'examples', 'docs', 'README.md', 'test/lib'];
  const archive = execFileSync('git', ['archive', commit, ...paths], { cwd: ROOT, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
  const used = new Set<string>();
  const load = (path: string, source = readFileSync(join(folder, path), 'utf8')) => compile(folder, path, source, used);
  const library = (await load('lib/index.ts'))({}) as Library;
  const programs = new Map<string, Program>();
  const examples = await load('test/lib/examples.ts');
  const examplesWith = (synkti: Library) => examples({ synkti }).EXAMPLES as Record<string, (app: App) => void>;
  for (const name of Object.keys(examplesWith(library))) {
    programs.set(`the example ${name}`, (app, synkti) => examplesWith(synkti)[name]?.(app));
  }
  for (const [path, ...args] of APPS) {
    const run = await load(path);
    programs.set([path, ...args].join(' '), (app, synkti) => void run({ app, synkti, argv: ['', '', ...args] }));
  }
  for (const [name, source] of appsInPages(folder)) {
    // The tutorials use the files that `synkti init` puts beside their apps.
    const inProject = source.replace(/(?<=FileSource\.asset\()'(\w+)'/g, (_, path) =>
      JSON.stringify(join(folder, 'examples/init', path)),
    );
    const run = await load('app.ts', inProject);
    programs.set(name, (app, synkti) => void run({ app, synkti }));
  }
  const files = readdirSync(join(folder, 'examples/cdk'), { recursive: true, encoding: 'utf8' });
  const unusedExamples = files.filter((file) => file.endsWith('.ts') && !used.has(`examples/cdk/${file}`));
  return { library, programs, unusedExamples };
}

function* appsInPages(folder: string): Generator<readonly [name: string, source: string]> {
  const docs = readdirSync(join(folder, 'docs'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  );
  for (const page of ['README.md', ...docs.map((name) => `docs/${name}`)]) {
    const blocks = [...readFileSync(join(folder, page), 'utf8').matchAll(/^( *)```ts\n([\s\S]*?)^\1```/gm)];
    for (const [index, [, , source = '']] of blocks.entries()) {
      if (source.includes('new App()')) yield [`${page}, block ${index + 1}`, source];
    }
  }
}

interface Surroundings {
  readonly app?: App;
  readonly synkti?: Library;
  readonly argv?: readonly string[];
}

/** Returns a function that runs a module with the given app and package, and returns its exports. */
async function compile(folder: string, path: string, source: string, used: Set<string>) {
  const adapted = (file: string, text: string): string => {
    used.add(relative(folder, file));
    return text
      .replaceAll('import.meta.dirname', JSON.stringify(dirname(file)))
      .replaceAll('new App()', 'given.app')
      .replaceAll('process.argv', 'given.argv');
  };
  const entry = join(folder, path);
  const { outputFiles } = await build({
    stdin: { contents: adapted(entry, source), resolveDir: dirname(entry), loader: 'ts' },
    absWorkingDir: folder,
    preserveSymlinks: true,
    bundle: true,
    packages: 'external',
    format: 'cjs',
    write: false,
    logLevel: 'error',
    plugins: [
      {
        name: 'surroundings',
        setup: ({ onLoad }) =>
          onLoad({ filter: /\.ts$/ }, (file) => ({
            contents: adapted(file.path, readFileSync(file.path, 'utf8')),
            loader: 'ts',
          })),
      },
    ],
  });
  const run = new Function('module', 'require', 'given', outputFiles[0]?.text ?? '');
  return (given: Surroundings): Record<string, unknown> => {
    const module = { exports: {} };
    run(module, (name: string) => (name === 'synkti' ? given.synkti : require(name)), given);
    return module.exports;
  };
}
