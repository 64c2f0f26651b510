import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { UserError } from '@synkti/core/text/user-error';

/** The programs that nodes run, from the same bundles as in production. */
const FILES = {
  agent: 'agent.mjs',
  exampleService: 'service.mjs',
  exampleTask: 'chain.mjs',
  /** The engine of rehearsals with a language model. */
  exampleEngine: 'engine.mjs',
  relay: 'relay.mjs',
  /** Runs a service in its own network namespace. */
  isolate: 'isolate.mjs',
  /** Folder with the template of a rehearsal without the user's stack. */
  stack: 'stack',
  /** `node_modules` folder with the AWS SDK for functions. */
  lambdaSdk: 'lambda-sdk',
} as const;

/** Paths. */
export type Bundles = Readonly<Record<keyof typeof FILES, string>>;

/** The bundles are beside this program, or in dist/ if it runs from source. @throws UserError */
export function findBundles(): Bundles {
  const here = dirname(fileURLToPath(import.meta.url));
  for (const folder of [here, join(here, '../../../dist')]) {
    const paths = Object.entries(FILES).map(([name, file]) => [name, join(folder, file)] as const);
    if (paths.every(([, path]) => existsSync(path))) return Object.fromEntries(paths) as Bundles;
  }
  throw new UserError('Bundles such as agent.mjs and service.mjs are missing. Run: npm run build');
}
