/** Sets the firewall rule of the agent's unit with the real iptables in a separate network namespace. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { Workload } from '../../../lib/index.ts';
import { createTaskUsers, taskSettings, usersOfNode } from '../../../lib/node/task-users.ts';

const IMDS = '169.254.169.254';

/** Runs a script as root in a new network namespace. */
const inNetwork = (script: string) =>
  spawnSync('unshare', ['--net', 'sh', '-ec', script], { encoding: 'utf8', timeout: 20_000 });

it('blocks the metadata service only for task users', ({ skip }) => {
  skip(process.getuid?.() !== 0, 'Only root can set a firewall rule.');
  skip(
    inNetwork('iptables -w -A OUTPUT -m owner --uid-owner 1-2 -j REJECT').status !== 0,
    'iptables does not work on this machine.',
  );
  const command = taskSettings({ count: 4, needsInstanceMetadata: false })
    .find((line) => line.startsWith('ExecStartPre=+'))
    ?.slice('ExecStartPre=+'.length)
    .replaceAll('$$', '$');
  const serve = `require('net').createServer().listen(80, '${IMDS}', () => console.log('ready'))`;
  const { stdout, stderr } = inNetwork(`
    ip link set lo up; ip address add ${IMDS}/32 dev lo
    ${command}; ${command}
    iptables -S OUTPUT | grep -c owner
    mkfifo /tmp/synkti-ready-$$
    '${process.execPath}' -e "${serve}" > /tmp/synkti-ready-$$ & server=$!
    head -n 1 /tmp/synkti-ready-$$; rm /tmp/synkti-ready-$$
    for user in 69999 70000 70003 70004; do
      setpriv --reuid=$user --regid=$user --clear-groups bash -c 'true 2>/dev/null 3<>/dev/tcp/${IMDS}/80' 2>/dev/null &&
        echo $user connects || echo $user is rejected
    done
    kill $server`);
  expect(stderr).toBe('');
  expect(stdout.trim().split('\n')).toEqual([
    ...['1', 'ready', '69999 connects', '70000 is rejected', '70003 is rejected', '70004 connects'],
  ]);
});

it('gives a service a user of its own without the metadata service', () => {
  const service = { count: 0, needsInstanceMetadata: true, services: ['api'] };
  const users = usersOfNode([service, { ...service, services: ['web'] }]) ?? service;
  expect(taskSettings(users)).toEqual([
    'AmbientCapabilities=CAP_SETUID CAP_SETGID CAP_KILL',
    'Environment=SYNKTI_SERVICE_USERS=api=69999,web=69998',
    expect.stringContaining('--uid-owner 69998-69999 -j REJECT'),
  ]);
  expect(createTaskUsers(users).join('\n')).toContain('install -d -m 700 -o 69999 -g 69999 /var/lib/synkti-69999');
  const both = usersOfNode([service, { count: 4, needsInstanceMetadata: false }]) ?? service;
  expect(taskSettings(both).join('\n')).toMatch(/SYNKTI_TASK_USERS=70000-70003[\s\S]*--uid-owner 69999-70003 /);
  const open = usersOfNode([service, { count: 4, needsInstanceMetadata: true }]) ?? service;
  expect(taskSettings(open).join('\n')).toContain('--uid-owner 69999-69999 ');
  expect(usersOfNode([])).toBeUndefined();
  expect(Workload.process({ command: ['x'], needsInstanceMetadata: true })._taskUsers).toBeUndefined();
  expect(Workload.process({ command: ['x'] })._taskUsers).toEqual({
    ...service,
    services: ['main'],
  });
});

it('allows the metadata service if the workload needs it', () => {
  expect(taskSettings({ count: 4, needsInstanceMetadata: true }).join('\n')).not.toContain('iptables');
});
