import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { removeContainers } from '@synkti/emulator/test/internals';
import { BUSYBOX } from '@synkti/testing/programs';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { reachableAddress } from '../../drivers/node-address.ts';
import { QUICK, shell, useServices } from '../services.ts';
import { eventually } from '../wait.ts';
import { buildImage, docker } from './engine.ts';

const IMAGE = 'synkti-test/settings:1';
const WITH_ENTRY_POINT = 'synkti-test/settings:entry-point';

describe.skipIf(BUSYBOX === null)('a container', { tags: 'docker' }, () => {
  const services = useServices();
  beforeAll(() => {
    buildImage(IMAGE);
    buildImage(WITH_ENTRY_POINT, 'ENTRYPOINT ["/bin/cat"]');
  });

  it('has the settings of its workload', async () => {
    const service = services.container({
      image: WITH_ENTRY_POINT,
      entryPoint: ['/bin/sh', '-c'],
      args: ['busybox id; pwd; ulimit -n; ulimit -Hn; touch /file 2>&1; touch /scratch/file && echo end; sleep 600'],
      user: '1234:5678',
      workingDirectory: '/bin',
      ulimits: [{ name: 'nofile', soft: 111, hard: 222 }],
      readonlyRootFilesystem: true,
      tmpfs: [{ target: '/scratch', sizeMiB: 1 }],
    });
    expect(await service.prints('end')).toMatch(
      /^uid=1234 gid=5678.*\n\/bin\n111\n222\n.*Read-only file system\nend\n$/,
    );
  });

  it('is killed above its memory limit, and started again', async () => {
    const args = shell('echo start; exec busybox dd if=/dev/zero of=/dev/null bs=200M count=1');
    const service = services.container({ image: IMAGE, args, memoryLimitMiB: 16 });
    await service.prints('start\nstart');
    expect(service.driver.lastExit).toContain('exited with code 137');
  });

  it('ignores the entry point of its image if its own is empty', async () => {
    const service = services.container({ image: WITH_ENTRY_POINT, entryPoint: [], args: shell('echo own; sleep 600') });
    expect(await service.prints('\n')).toBe('own\n');
  });

  it('has its health check on another port', async () => {
    const args = shell('httpd -p $PORT -h /bin; exec httpd -f -p 18096 -h /');
    const health = { ...QUICK, path: '/index.html', port: 18_096 };
    await services.container({ image: IMAGE, args, port: 18_095, health }).becomes('healthy');
    expect((await fetch('http://127.0.0.1:18095/index.html')).status).toBe(404);
  });

  it('is healthy while its command succeeds, and keeps no check that hangs', async () => {
    const healthCommand = { ...QUICK, timeoutMs: 2_000, command: shell('cat /ready && sleep $(cat /ready); exit $?') };
    const service = services.container({ image: IMAGE, args: ['sleep', '600'], healthCommand });
    await service.becomes('starting');
    expect(service.driver.failedCheck).toMatch(/exit code 1: cat: can't open '\/ready'/);
    const id = services.containers();
    docker('exec', id, ...shell('echo 0 > /ready'));
    await service.becomes('healthy');
    docker('exec', id, ...shell('echo 777 > /ready'));
    await eventually(
      () => service.driver.failedCheck ?? '',
      (why) => why.endsWith('no result within 2000 ms: 777'),
    );
    docker('exec', id, ...shell('echo 0 > /ready'));
    await service.becomes('healthy');
    expect(docker('top', id)).not.toContain('sleep 777');
  });

  it('sees each new version of the file of the nodes', async () => {
    const path = join(services.dir(), 'nodes', 'nodes.json');
    mkdirSync(join(services.dir(), 'nodes'));
    const args = shell('while :; do cat $SYNKTI_NODES_FILE; sleep 0.1; done');
    const service = services.container({ image: IMAGE, args }, { environment: { SYNKTI_NODES_FILE: path } });
    for (const version of ['first\n', 'second\n']) {
      writeFileSync(`${path}.new`, version);
      renameSync(`${path}.new`, path);
      expect(await service.prints(version)).toContain(version);
    }
  });

  it('reaches the ports of its peers and its own at the addresses of the nodes', async () => {
    const peerPorts = [{ protocol: 'tcp', from: 18_097, to: 18_098 }] as const;
    const workloads = [{ kind: 'container', peerPorts } as Partial<ContainerWorkload> as ContainerWorkload];
    // Rehearsals take the lowest free block, so none of them has these addresses.
    const nodes = ['127.191.1.10', '127.191.2.10'];
    const addresses = nodes.map((node) => reachableAddress(node, workloads, true));
    expect(reachableAddress('10.0.1.5', workloads, false)).toBe('10.0.1.5');
    const script = `echo $NODE > /index.html; httpd -p 18098 -h /
      for peer in ${addresses.join(' ')}; do until wget -qO- $peer:18098 2>/dev/null; do sleep 0.2; done; done; echo end; sleep 600`;
    const run = basename(services.dir());
    onTestFinished(async () => {
      await removeContainers({ socket: '/var/run/docker.sock', label: 'synkti.owner' }, run);
      expect(docker('network', 'ls')).not.toContain(addresses[0]);
    });
    const started = nodes.map((bindAddress, index) => {
      const environment = { SYNKTI_NODE_IP: addresses[index] ?? '', NODE: `node ${index}` };
      const fields = { name: `n${index}`, image: IMAGE, args: shell(script), peerPorts };
      return services.container(fields, { bindAddress, environment }, `i-${index}`);
    });
    for (const [index, node] of started.entries())
      expect(await node.prints('end', `n${index}`)).toBe('node 0\nnode 1\nend\n');
  });
});
