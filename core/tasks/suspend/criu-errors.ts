/** Says in the terms of a task's author why CRIU has failed. Its own messages are written for its developers. */

const KNOWN_CAUSES: readonly (readonly [RegExp, string])[] = [
  // linkat(2) would need CAP_DAC_READ_SEARCH, with which a dump could read the files of others.
  [
    /link_remap/,
    'CRIU cannot link a file that the program uses under a deleted name. Semaphores need Linux 6.10 for that',
  ],
  [/ghost file .* size|ghost-limit|increase limit/, 'the program has a deleted file of more than 1 GiB open'],
  [/SysVIPC/, 'the program uses System V IPC'],
  [/No space left on device/, 'the disk of the node is full. Raise machine.rootVolumeSize'],
  [/CPU .*(capabilit|mismatch|match)|cpu: /, 'it needs another CPU'],
  [/Can't bind.*Address already in use/, 'a port on which the program listens is in use on this node'],
  [/has bad (size|build-ID|mode)/, 'a file that the program has open differs on this node'],
  [/Can't open file .*No such file/, 'a file that the program has open is missing on this node'],
  [/sk-|inet: |unix: /, 'the program has a kind of socket, or a socket in a state, that cannot move'],
];

const UNKNOWN_CAUSE = {
  dump: 'CRIU cannot save something that the program uses',
  restore: 'CRIU cannot restore its processes',
} as const;

/** @param output what CRIU has written to its standard error */
export function explainCriuError(action: keyof typeof UNKNOWN_CAUSE, output: string): string {
  const errors = output.split('\n').filter((line) => /\bError \(/.test(line));
  const known = KNOWN_CAUSES.find(([pattern]) => errors.some((line) => pattern.test(line)));
  return known?.[1] ?? `${UNKNOWN_CAUSE[action]}. The log of the node's agent has the details`;
}
