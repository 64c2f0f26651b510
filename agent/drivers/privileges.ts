/**
 * If tasks can be processes, the agent has capabilities to start them as other users and to read their files
 * (lib/node/task-users.ts). All child processes inherit these ambient capabilities, even as other users. So each
 * program that the agent starts drops them first, with setpriv(1).
 */
export const TASK_PRIVILEGES: readonly string[] = ['--inh-caps=-all', '--ambient-caps=-all', '--no-new-privs'];

/** Services keep the capability to use ports below 1024. */
const SERVICE_PRIVILEGES: readonly string[] = [
  '--inh-caps=-all,+net_bind_service',
  '--ambient-caps=-all,+net_bind_service',
];

/** @param user runs the command as this user, without other groups; undefined: as the agent's user */
export const asService = (command: readonly string[], user?: number): readonly string[] => [
  'setpriv',
  ...(user === undefined ? [] : userOptions(user)),
  ...SERVICE_PRIVILEGES,
  '--',
  ...command,
];

export const userOptions = (user: number) => [`--reuid=${user}`, `--regid=${user}`, '--clear-groups'];

/** Returns the variables that a login sets. The node's user data defines the name. */
export const accountOf = (user: number, home: string) => ({
  HOME: home,
  USER: `synkti-${user}`,
  LOGNAME: `synkti-${user}`,
});

export type Environment = Readonly<Record<string, string | undefined>>;

/** The arguments and the environment for `spawn`. */
export interface Invocation {
  readonly command: readonly string[];
  readonly environment: Environment;
}

/**
 * Starts a program through `drop`, which runs with the agent's privileges. Variables such as PATH and LD_PRELOAD would let
 * the program's author select the code of that step. So they travel under neutral names, and env(1) restores them after
 * the privileges are gone. No value appears in an argument list, which all users can read.
 */
export function withoutPrivileges(
  drop: (command: readonly string[]) => readonly string[],
  { command, environment }: Invocation,
): Invocation {
  const carriers = Object.entries(environment)
    .filter(([, value]) => value !== undefined)
    .map(([name, value], index) => [`SYNKTI_VARIABLE_${index}`, `${name}=${value}`] as const);
  // `env -S` expands each reference to exactly one argument, before `-i` clears the environment.
  const restore = ['-i', '--', ...carriers.map(([name]) => `\${${name}}`)].join(' ');
  // `env` would read a program with `=` in its path as another variable.
  const program = command[0]?.includes('=') ? ['/bin/sh', '-c', 'exec "$0" "$@"', ...command] : command;
  return {
    command: drop(['/usr/bin/env', '-S', restore, ...program]),
    environment: { PATH: process.env.PATH, ...Object.fromEntries(carriers) },
  };
}
