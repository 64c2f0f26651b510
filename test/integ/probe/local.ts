/** Checks the table of docs/process.md on the local cluster. Run it with `node` after `npm run build`. */
import { join } from 'node:path';
import { journey, ROOT } from '../journeys/shell.ts';
import { compareProbe } from './compare.ts';

const CLI = `${process.execPath} ${ROOT}/dist/synkti.mjs`;

await journey(async (user) => {
  user.shell('mkdir home');
  user.environment.HOME = join(user.folder, 'home');
  try {
    compareProbe(user, `${CLI} run --local`);
  } finally {
    user.shell(`${CLI} down --local --yes`, { codes: null });
  }
});
