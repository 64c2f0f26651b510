/**
 * A reader installs the checkout with pip, types each command of docs/tutorial.md, and sees the output that the page shows. A rehearsal
 * plays the AWS account. The argument can name a wheel that is already built. The journey needs a package registry and Python 3.
 */
import { join } from 'node:path';
import { inAccount, leaveRealAccount } from './account.ts';
import { journey, ROOT } from './shell.ts';
import { followAwsPart, followLocalPart } from './tutorial-page.ts';

await journey(async (user) => {
  leaveRealAccount(user);
  user.shell(`python3 -m venv venv && venv/bin/pip install --quiet ${process.argv[2] ?? ROOT}`);
  user.environment.PATH = `${join(user.folder, 'venv/bin')}:${process.env.PATH}`;
  // The local cluster lives in the home folder, where the developer may have one too. Only npm's cache is shared.
  user.environment.npm_config_cache = user.shell('npm config get cache 2> /dev/null').trim();
  user.environment.HOME = user.folder;
  followLocalPart(user);
  await inAccount(user, '', async () => {
    // Unlike the reader's account, a rehearsal has a second cluster.
    user.environment.SYNKTI_CLUSTER = 'default';
    followAwsPart(user);
  });
  user.shell('mkdir app && cd app && synkti init tasks');
});
