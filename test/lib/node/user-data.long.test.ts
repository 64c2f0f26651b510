import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { aws_ec2 as ec2, aws_ecr as ecr, aws_s3 as s3 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { FileSource, SynktiCluster, type SynktiClusterProps, Workload } from '../../../lib/index.ts';
import { newStack, synth } from '../synth.ts';
import { AGENT, type Boot, bootIn, scriptOf } from './boot.ts';

const script = (props?: Partial<SynktiClusterProps>): string => scriptOf(synth(props).template);

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'synkti-boot-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const boot = (text: string, programs?: Readonly<Record<string, string | null>>): Boot => bootIn(root, text, programs);

const isDownload = (call: string): boolean => call.endsWith('/opt/synkti/agent.mjs');
/** The download of the agent runs beside the other commands. */
const inOrder = (calls: readonly string[]): readonly string[] => calls.filter((call) => !isDownload(call));

describe('boot script', () => {
  it('installs missing packages, downloads and verifies the agent, starts it, and then pulls the image', () => {
    const { status, calls, stderr } = boot(script());
    expect(stderr).toBe('');
    expect(status).toBe(0);
    expect(calls.filter(isDownload)).toEqual([
      expect.stringMatching(
        /^aws s3 cp --only-show-errors --region eu-west-1 s3:\/\/.*\.mjs \/opt\/synkti\/agent.mjs$/,
      ),
    ]);
    expect(inOrder(calls)).toEqual([
      'dnf install -y -q docker nodejs24',
      'systemctl enable --now docker',
      'id synkti',
      'useradd -r -M -s /sbin/nologin synkti',
      'usermod -aG docker synkti',
      'systemctl daemon-reload',
      'systemctl enable --now synkti.service',
      'docker pull --quiet public.ecr.aws/nginx/nginx:1.29',
    ]);
    expect(existsSync(join(root, 'opt/synkti/prepared'))).toBe(true);
    expect(readFileSync(join(root, 'opt/synkti/agent.mjs'))).toEqual(readFileSync(AGENT));
  });

  it('uses the programs of the image', () => {
    const programs = { node: 'exit 0', dockerd: '', id: '' };
    const { status, calls } = boot(script(), programs);
    expect(status).toBe(0);
    expect(calls.filter((call) => /^(dnf|useradd)/.test(call))).toEqual([]);
  });

  it('installs Node.js if the existing version is too old', () => {
    const { calls } = boot(script(), { node: 'exit 1', dockerd: '' });
    expect(calls).toContain('dnf install -y -q nodejs24');
  });

  it('installs no Docker for a process', () => {
    const { calls } = boot(script({ workload: Workload.process({ command: ['x'] }) }));
    expect(inOrder(calls)[0]).toBe('dnf install -y -q util-linux iptables-nft nodejs24');
    expect(calls.join('\n')).not.toContain('docker');
  });

  it('installs the system packages that the image lacks, with the headers of the selected Python', () => {
    const systemPackages = ['git-core', 'gcc-c++', 'python3-devel'];
    const text = script({ workload: Workload.tasks({ python: '3.13', systemPackages, containers: false }) });
    const programs = { node: 'exit 0', setpriv: '', iptables: '', 'python3.13': '', rpm: '[ "$2" = git-core ]' };
    const { status, calls } = boot(text, programs);
    expect([status, ...calls.filter((call) => call.startsWith('dnf'))]).toEqual([
      0,
      'dnf install -yq --allowerasing gcc-c++ python3.13-devel',
    ]);
    expect(boot(text, { ...programs, dnf: null }).stderr).toContain('to install them: gcc-c++, python3.13-devel');
    const failed = boot(text, { ...programs, dnf: 'echo "Error: Unable to find a match: gcc-c++" >&2; exit 1' });
    expect(failed.stderr).toBe('synkti: This node cannot boot: dnf: Unable to find a match: gcc-c++\n');
    expect(failed.calls.filter((call) => call.startsWith('systemctl'))).toEqual(['systemctl poweroff']);
  });

  it('creates one user per parallel process task and a spare one, and none for container tasks', () => {
    const { calls, stderr } = boot(script({ workload: Workload.tasks({ maxTasksPerNode: 1, containers: false }) }));
    expect(stderr).toBe('');
    expect(inOrder(calls)[0]).toBe('dnf install -y -q util-linux iptables-nft nodejs24');
    expect(calls.filter((call) => /^(user|group)/.test(call)).slice(1)).toEqual([
      'groupadd --gid 70000 synkti-70000',
      'useradd --system --no-create-home --shell /sbin/nologin --uid 70000 --gid 70000 synkti-70000',
      'groupadd --gid 70001 synkti-70001',
      'useradd --system --no-create-home --shell /sbin/nologin --uid 70001 --gid 70001 synkti-70001',
    ]);
    const contained = script({ workload: Workload.tasks({ processes: false }) });
    expect(contained).not.toMatch(/CAP_SETUID|SYNKTI_TASK_USERS|groupadd/);
  });

  it('downloads the agent while dnf runs', () => {
    const aws = `until [ -e ${root}/installing ]; do /bin/sleep 0.01; done; cp ${AGENT} ${root}/opt/synkti/agent.mjs`;
    const dnf = `touch ${root}/installing; until [ -e ${root}/opt/synkti/agent.mjs ]; do /bin/sleep 0.01; done`;
    expect(boot(script(), { aws, dnf, node: 'exit 0' })).toMatchObject({ status: 0, stderr: '' });
  });

  it('downloads the agent after dnf if the image lacks the AWS CLI', () => {
    const dnf = `cp ${root}/bin/later ${root}/bin/aws`;
    const later = `cp ${AGENT} ${root}/opt/synkti/agent.mjs`;
    expect(boot(script(), { aws: null, dnf, later, node: 'exit 0' })).toMatchObject({ status: 0, stderr: '' });
  });

  it('tries a download five more times', () => {
    const { status, calls } = boot(script(), { aws: 'exit 1' });
    expect(calls.filter((call) => call.startsWith('aws'))).toHaveLength(6);
    expect(status).not.toBe(0);
  });

  it.each([
    ['the agent cannot be downloaded', { aws: 'exit 1' }],
    ['the agent has another digest', { aws: 'for last; do :; done; echo other > "$last"' }],
    ['a package cannot be installed', { dnf: 'exit 1' }],
  ])('powers the node off when %s', (_what, programs) => {
    const { status, calls } = boot(script(), programs);
    expect(status).not.toBe(0);
    expect(calls.at(-1)).toBe('systemctl poweroff');
    expect(calls).not.toContain('systemctl enable --now synkti.service');
  });

  const consoleText = (): string => readFileSync(join(root, 'dev/console'), 'utf8').replaceAll(root, '');

  it('names the programs that a machine image without dnf lacks, on the console and before anything else', () => {
    const files = [{ source: FileSource.asset(join(import.meta.dirname, '../bundles')), path: '/opt/x' }];
    const workload = Workload.tasks({ maxTasksPerNode: 1 });
    const { calls, status } = boot(script({ workload }), { aws: null, dnf: null });
    expect(status).toBe(1);
    expect(calls).toEqual(['systemctl poweroff']);
    expect(consoleText()).toBe(
      'synkti: This node cannot boot: The machine image needs these programs, or dnf to install them: AWS CLI, Docker, setpriv, iptables, Node.js 24 or later\n',
    );
    boot(script({ workload: Workload.process({ command: ['x'], files }) }), { dnf: null, node: 'exit 0' });
    expect(consoleText()).toContain('to install them: unzip, setpriv, iptables\n');
  });

  it('writes the command that failed to the console', () => {
    boot(script(), { aws: 'exit 1' });
    expect(consoleText()).toMatch(/^synkti: This node cannot boot: aws s3 cp .* \/opt\/synkti\/agent.mjs failed\n$/);
    boot(script(), { useradd: 'exit 1' });
    expect(consoleText()).toContain('useradd -r -M -s /sbin/nologin synkti failed\n');
  });

  it('keeps the node running with keepBrokenNodes', () => {
    const text = script({ machine: { keepBrokenNodes: true } });
    expect(boot(text, { aws: 'exit 1' }).calls).not.toContain('systemctl poweroff');
    expect(text).toContain('Environment=SYNKTI_KEEP_INSTANCE=1');
    expect(text).not.toContain('OnFailure');
  });

  it('logs in to ECR once per registry, and again after a failure', () => {
    const { stack, vpc } = newStack();
    const repository = ecr.Repository.fromRepositoryName(stack, 'Repository', 'app');
    const workload = (name: string) =>
      Workload.container({ name, image: repository.repositoryUriForTag(name), repository });
    new SynktiCluster(stack, 'Web', { vpc, workload: workload('one') }).addWorkload(workload('two'));
    const failsTwice = `case "$1" in login) cat > /dev/null; [ "$(grep -c 'docker login' ${join(root, 'calls')})" -gt 2 ];; esac`;
    const { status, calls, stderr } = boot(scriptOf(Template.fromStack(stack)), { docker: failsTwice });
    expect(stderr).toBe('');
    expect(status).toBe(0);
    expect(calls.filter((call) => call.startsWith('docker login'))).toHaveLength(3);
    expect(calls.filter((call) => call.startsWith('docker pull'))).toHaveLength(2);
    expect(calls).not.toContain('systemctl poweroff');
  });

  it('leaves a failed pull of a public image to the agent, which reports it', () => {
    const { status, calls } = boot(script(), { docker: 'exit 1' });
    expect(status).toBe(0);
    expect(calls).not.toContain('systemctl poweroff');
  });

  it('starts the agent first, and lets it join after the downloads', () => {
    const { stack, vpc } = newStack();
    new SynktiCluster(stack, 'Web', {
      vpc,
      workload: Workload.container({
        image: 'x',
        files: [
          { source: FileSource.bucket(s3.Bucket.fromBucketName(stack, 'M', 'models'), '/llama/'), path: '/models' },
        ],
      }),
    });
    const { calls, stderr } = boot(scriptOf(Template.fromStack(stack)));
    expect(stderr).toBe('');
    const fetch = 'aws s3 sync --only-show-errors --region eu-west-1 s3://models/llama/ /var/lib/synkti-files/main/0';
    expect(calls.indexOf(fetch)).toBeGreaterThan(calls.indexOf('systemctl enable --now synkti.service'));
    expect(existsSync(join(root, 'opt/synkti/prepared'))).toBe(true);
    expect(readFileSync(join(root, 'etc/systemd/system/synkti.service'), 'utf8')).toContain('SYNKTI_PREPARED_FILE=');
  });

  it('unpacks an uploaded folder', () => {
    const source = FileSource.asset(join(import.meta.dirname, '../bundles'));
    const workload = Workload.process({ command: ['x'], files: [{ source, path: "/opt/it's" }] });
    const { calls, stderr } = boot(script({ workload }), { unzip: '', rm: '' });
    expect(stderr).toBe('');
    expect(calls).toContain("unzip -q -o /opt/it's/files.zip -d /opt/it's");
  });
});

describe('systemd unit', () => {
  const text = script();

  it('restarts a crashed agent five times in five minutes, and then terminates the node', () => {
    expect(text).toMatch(/Restart=on-failure\n/);
    expect(text).toMatch(/StartLimitIntervalSec=300\nStartLimitBurst=5\nOnFailure=synkti-terminate.service\n/);
    expect(text).toMatch(/ExecStart=\/usr\/bin\/systemctl poweroff\n/);
  });

  it('loads nvidia-uvm as root if the nodes have GPUs, and starts even if that fails', () => {
    const capacity = { instanceTypes: [new ec2.InstanceType('g6.xlarge')] };
    expect(script({ capacity })).toMatch(
      /\nExecStartPre=-\+\/bin\/timeout \d+ sh -c 'nvidia-modprobe -u -c 0;nvidia-smi -L'\n/,
    );
    expect(text).not.toContain('nvidia');
  });

  it('powers off after the exit code for a denied termination', () => {
    expect(text).toContain(`\nRestartPreventExitStatus=${POWER_OFF_EXIT_CODE}\n`);
  });

  it('continues when the kernel ends a process of a task that needs too much memory', () => {
    expect(text).toContain('\nOOMPolicy=continue\n');
  });

  it('allows enough time for a whole drain', () => {
    expect(text).toContain('TimeoutStopSec=180\n');
  });
});

it('fits into the 16 kB limit of user data with many files', () => {
  const files = Array.from({ length: 20 }, (_, i) => ({
    source: FileSource.clusterBucket(`model-${i}`),
    path: `/m/${i}`,
  }));
  expect(script({ workload: Workload.container({ image: 'x', files }) }).length).toBeLessThan(16_384);
});

it('verifies the SHA-256 of the agent', () => {
  expect(script()).toContain(createHash('sha256').update(readFileSync(AGENT)).digest('hex'));
});
