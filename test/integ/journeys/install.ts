/** A new user installs the package from a git URL and from the packed file, and runs the first command of the README. */
import { check, checkReport, journey, REHEARSED, ROOT } from './shell.ts';

await journey(async (user) => {
  const rehearse = 'npx --no-install synkti rehearse --nodes 2 --interrupt 1@1s';
  user.install();
  checkReport('the packed file', user.shell(rehearse, REHEARSED));

  user.write('package.json', '{"name": "shop", "private": true}');
  // npm builds a clone of the repository with its `prepare` script.
  user.shell(`npm install --no-audit --no-fund --prefer-offline --omit=peer "git+file://${ROOT}"`);
  const version = user.shell('npx --no-install synkti --version');
  check(/^\d+\.\d+\.\d+/.test(version), 'the git URL installs the program', version);
  checkReport('the git URL', user.shell(rehearse, REHEARSED));
});
