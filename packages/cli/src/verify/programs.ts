/** Runs Synkti's own command line and the CDK for the end-to-end test, and keeps what they print. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import type { Session } from '@synkti/client';
import { appFiles } from '@synkti/client/up';
import { shellWord } from '@synkti/core/text/split-command';
import {
  type CommandOptions,
  clusterOf,
  type Ended,
  type Programs,
  type TestPlan,
} from '@synkti/diagnostics/end-to-end';
import type { OwnPackage } from '../init/own-package.ts';
import { appContext, appInput } from '../up/app.ts';
import { cdkProgram, synthesizeFiles, withEnvironment } from '../up/cdk.ts';

interface Setup {
  readonly session: Session;
  readonly plan: TestPlan;
  readonly own: OwnPackage;
  /** The folder with the CDK. */
  readonly modules: string;
  readonly folder: string;
}

/** A command that ignores the request to stop is killed after this time. */
const STOP_MS = 30_000;

export function openPrograms({ session, plan, own, modules, folder }: Setup): Programs {
  const transcript: string[] = [];
  const run = (
    name: string,
    program: string,
    words: readonly string[],
    options: CommandOptions,
    more: object = {},
  ): Promise<Ended> =>
    withEnvironment(session, async (inherited) => {
      const { signal, onOutput, cwd = folder } = options;
      signal.throwIfAborted();
      const entry = transcript.push(`${new Date().toISOString()} $ ${name} ${words.map(shellWord).join(' ')}\n`) - 1;
      // Variables such as SYNKTI_CLUSTER would change what the commands do.
      const kept = Object.entries(inherited).filter(([key]) => !key.startsWith('SYNKTI_'));
      const env = { ...Object.fromEntries(kept), NO_COLOR: '1', FORCE_COLOR: '0', ...more };
      const child = spawn(process.execPath, ['--', program, ...words], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
      const printed = { stdout: '', output: '' };
      for (const stream of [child.stdout, child.stderr]) {
        stream.setEncoding('utf8').on('data', (text: string) => {
          if (stream === child.stdout) printed.stdout += text;
          printed.output += text;
          transcript[entry] += text;
          onOutput?.(printed.output);
        });
      }
      const stop = (): void => {
        child.kill();
        setTimeout(() => child.kill('SIGKILL'), STOP_MS).unref();
      };
      signal.addEventListener('abort', stop);
      const [code] = await once(child, 'close').finally(() => signal.removeEventListener('abort', stop));
      transcript[entry] += `${new Date().toISOString()} exit code ${code}\n`;
      return { code, ...printed };
    });
  return {
    folder,
    transcript,
    freePlanApp: freePlanApp(plan),
    // With this variable, the CDK keeps a stack of `up` whose creation has failed, so that its logs can be collected.
    synkti: (words, options) =>
      run('synkti', join(own.root, 'dist/synkti.mjs'), words, options, { CDK_ROLLBACK: 'false' }),
    async cdk(files, words, options) {
      if (files === null) return run('cdk', cdkProgram(modules), words, options);
      const { directory, remove } = await synthesizeFiles(files, plan, own, modules);
      const cwd = dirname(directory);
      return run('cdk', cdkProgram(modules), [...words, `--app=${directory}`], { ...options, cwd }).finally(remove);
    },
  };
}

/** Returns the app of `synkti up` with the instance types of the Free plan, for which `up` has no flag. */
function freePlanApp({ run, account, region, job, freeTypes }: TestPlan): Programs['freePlanApp'] {
  if (freeTypes === null) return null;
  const cluster = { cluster: clusterOf(run, 'job'), account, region, record: job };
  const input = appInput(cluster);
  const settings = { ...input.settings, nodes: { instanceTypes: freeTypes, maxTasksPerNode: 4 } };
  return { ...appFiles({ ...input, settings }), 'cdk.context.json': appContext(cluster) };
}
