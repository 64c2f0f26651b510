/** Runs the command of the agent's unit with a stub for iptables. test/integ/boot.ts runs it with the real one. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { REDIRECT_SETTINGS } from '../../../lib/node/credentials-redirect.ts';

it.each([
  ['both rules are set', '[ $4 = -I ]', 'SYNKTI_CREDENTIALS_PORT=947\n'],
  ['both rules exist', '[ $4 = -C ]', 'SYNKTI_CREDENTIALS_PORT=947\n'],
  ['the first rule fails', '[ $5 = OUTPUT ]', null],
  ['the second rule fails', '[ $5 = PREROUTING ]', null],
])('tells the agent the port only if the redirect works: %s', (_, iptables, variables) => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-redirect-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'synkti-credentials.env');
  writeFileSync(file, 'from an earlier start');
  const [, command = ''] = /^ExecStartPre=-\+\/bin\/sh -c '(.*)'$/.exec(REDIRECT_SETTINGS[0] ?? '') ?? [];
  const script = command.replaceAll('$$', '$').replaceAll('/run/', `${folder}/`);
  spawnSync('/bin/sh', ['-c', `iptables() { ${iptables}; }; ${script}`]);
  expect(existsSync(file) ? readFileSync(file, 'utf8') : null).toBe(variables);
});
