/** Runs a project of examples/ on an emulated cluster, with the commands of its page. */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, say, type User } from '../journeys/shell.ts';
import { startLab } from './lab.ts';

/** Returns the first code block of a page that contains the text. */
export function block(page: string, text: string): string {
  const blocks = readFileSync(join(ROOT, `docs/${page}.md`), 'utf8').matchAll(/^```\w+\n([\s\S]*?)\n```/gm);
  const found = [...blocks].find(([, code]) => code?.includes(text))?.[1];
  if (found === undefined) throw new Error(`docs/${page}.md has no code block with "${text}".`);
  return found;
}

interface Example {
  readonly user: User;
  readonly cloud: Awaited<ReturnType<typeof startLab>>['cloud'];
  /** Runs a command in `project/`, and interrupts the node when the output matches. */
  run(command: string, options?: { readonly interruptAt?: RegExp; readonly code?: number }): Promise<string>;
}

export const withExample = (name: string, pace: number, act: (example: Example) => Promise<void>): Promise<void> =>
  journey(async (user) => {
    user.install();
    const project = join(user.folder, 'project');
    cpSync(join(ROOT, 'examples', name), project, { recursive: true });
    const { cloud, environment } = await startLab(user.folder, 'm7i.2xlarge', pace);
    Object.assign(user.environment, environment);
    const run: Example['run'] = async (command, { interruptAt, code = 0 } = {}) => {
      const started = user.start(command, project);
      if (interruptAt !== undefined) {
        await started.shows(interruptAt);
        for (const { instanceId } of cloud.instances()) cloud.interrupt(instanceId);
      }
      const ended = await started.ended;
      say(ended.output);
      check(ended.code === code, `the command exits with ${code}`);
      return ended.output;
    };
    await act({ user, cloud, run }).finally(() => cloud.stop());
  });
