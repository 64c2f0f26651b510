import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { filesIn } from '@synkti/client/test/internals';
import { readUserData } from '@synkti/rehearsal/test/internals';
import { aws_ecr as ecr } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type MachineOptions, SynktiCluster, Workload } from '../../../lib/index.ts';
import { newStack, synth } from '../synth.ts';
import { AGENT, bootIn, scriptOf } from './boot.ts';

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'synkti-boot-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const script = (machine: MachineOptions): string => scriptOf(synth({ machine }).template);

it('runs the boot commands first, in a shell of their own, and as they are written', () => {
  const heredoc = "cat > /etc/monitor.conf <<'EOF'\nkey = $KEY\nEOF";
  const text = script({ bootCommands: ['dnf install -y monitor', heredoc, 'cd /', 'cat', 'exit 0'] });
  const { status, calls } = bootIn(root, text);
  expect([status, calls[0], calls.at(-1)]).toEqual([
    0,
    'dnf install -y monitor',
    expect.stringMatching(/^docker pull/),
  ]);
  expect(readFileSync(join(root, 'etc/monitor.conf'), 'utf8')).toBe('key = $KEY\n');
});

it('powers off if a boot command fails, and names it without the values of its variables', () => {
  const text = script({ bootCommands: ['TOKEN=secret', 'monitor --token $TOKEN | cat', 'dnf install -y later'] });
  const { status, calls, stderr } = bootIn(root, text, { monitor: 'exit 3' });
  expect([status, calls]).toEqual([1, ['monitor --token secret', 'systemctl poweroff']]);
  expect(stderr).toBe(
    'synkti: This node cannot boot: machine.bootCommands failed with exit code 3: monitor --token $TOKEN | cat\n',
  );
});

it('gives the proxy, and what the boot commands add to it, to the downloads and the services', () => {
  const proxy = { url: 'http://proxy.invalid:3128', noProxy: ['.corp.invalid'] };
  const text = script({ proxy, bootCommands: ['monitor', 'echo AWS_CA_BUNDLE=ca.pem >> /etc/synkti/proxy.env'] });
  const record = `echo "$HTTPS_PROXY $no_proxy $AWS_CA_BUNDLE" >> ${root}/seen`;
  const aws = `${record}; for last; do :; done; cp ${AGENT} "$last"`;
  expect(bootIn(root, text, { monitor: record, aws }).status).toBe(0);
  const seen = 'http://proxy.invalid:3128 localhost,127.0.0.1,.corp.invalid';
  expect(readFileSync(join(root, 'seen'), 'utf8')).toBe(`${seen} \n${seen} ca.pem\n`);
  for (const unit of ['synkti', 'docker', 'amazon-ssm-agent']) {
    const settings = readFileSync(join(root, `etc/systemd/system/${unit}.service.d/synkti-proxy.conf`), 'utf8');
    expect(settings).toBe(`[Service]\nEnvironmentFile=${root}/etc/synkti/proxy.env\n`);
  }
});

it('keeps the downloads of boot commands and the proxy from rehearsals and from doctor', () => {
  const bootCommands = ['aws s3 cp s3://tools/monitor-$(uname -m).rpm /tmp/monitor.rpm'];
  const text = script({ proxy: { url: 'http://proxy.invalid:3128' }, bootCommands });
  const { fetches, environment, skipped } = readUserData(text, 'test');
  expect(fetches.map(({ path }) => path)).toEqual(['/opt/synkti/agent.mjs']);
  expect(environment).not.toHaveProperty('HTTPS_PROXY');
  expect(skipped.join(' ')).toMatch(/not use machine.proxy.*not run machine.bootCommands/);
  expect(filesIn(btoa(text))).toEqual([expect.stringMatching(/\.mjs$/)]);
});

it('restarts a crashed agent without passing through the state that powers off the node', () => {
  expect(scriptOf(synth().template)).toContain('\nRestart=on-failure\nRestartMode=direct\n');
});

it('logs in to a registry with a password of its Region', () => {
  const name = '111122223333.dkr.ecr.us-east-2.amazonaws.com/shop';
  const { stack, vpc } = newStack();
  const repository = ecr.Repository.fromRepositoryArn(
    stack,
    'Shop',
    'arn:aws:ecr:us-east-2:111122223333:repository/shop',
  );
  new SynktiCluster(stack, 'Web', { vpc, workload: Workload.container({ image: `${name}:1`, repository }) });
  const { calls } = bootIn(root, scriptOf(Template.fromStack(stack)));
  expect(calls).toContain('aws ecr get-login-password --region us-east-2');
});
