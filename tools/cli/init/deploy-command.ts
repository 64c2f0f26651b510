/** Finds the command that deploys the app of a folder. */
import { join } from 'node:path';
import { shellWord } from '../../../core/text/split-command.js';
import { UserError } from '../../../core/text/user-error.js';
import { readText } from '../../client/files.js';
import { membersIn, parseManifest } from './project.js';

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
