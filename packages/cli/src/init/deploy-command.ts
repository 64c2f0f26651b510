/** Finds the command that deploys the app of a folder. */
import { join } from 'node:path';
import { readText } from '@synkti/client/terminal';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { membersIn, parseManifest } from './project.ts';

/** Returns the script that `init` has added, which also checks the account, or undefined in another project. */
export function deployCommandIn(folder: string): string | undefined {
  try {
    const scripts = membersIn(parseManifest(readText(join(folder, 'package.json'), 'the file')), 'scripts');
    const name = Object.keys(scripts).find((one) => /&& node deploy\.mjs( |$)/.test(String(scripts[one])));
    return name && `npm run ${shellWord(name)}`;
  } catch (error) {
    // An app in another language has no package.json.
    if (error instanceof UserError) return undefined;
    throw error;
  }
}
