/** A rehearsal plays the AWS account of the journeys that run `synkti up`. */
import { join } from 'node:path';
import { check, type User } from './shell.ts';

/** Starts the rehearsal of docs/up.md. */
export async function inAccount(user: User, flags: string, act: (user: User) => Promise<void>): Promise<void> {
  const rehearsal = user.start(`synkti rehearse --keep --ui --nodes 1 ${flags}`);
  try {
    const shown = await rehearsal.shows(/the node serves/);
    for (const [, name = '', value] of shown.matchAll(/^ {2}export (\w+)=(.*)$/gm)) user.environment[name] = value;
    check(user.environment.AWS_ENDPOINT_URL !== undefined, 'all commands go to the rehearsal', shown);
    await act(user);
  } finally {
    rehearsal.child.kill('SIGINT');
    await rehearsal.ended;
  }
}

/** Hides the developer's credentials and caches, so that no command can reach AWS. */
export function leaveRealAccount(user: User): void {
  for (const name of Object.keys(user.environment)) if (name.startsWith('AWS_')) delete user.environment[name];
  Object.assign(user.environment, {
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: 'true',
    CDK_HOME: join(user.folder, 'cdk-home'),
    XDG_CACHE_HOME: join(user.folder, 'cache'),
    npm_config_prefer_offline: 'true',
    // The second home folder needs the same registry.
    npm_config_userconfig: user.shell('npm config get userconfig 2> /dev/null').trim(),
  });
}
