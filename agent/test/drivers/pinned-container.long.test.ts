import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { BUSYBOX } from '@synkti/testing/programs';
import { openRepositories } from '@synkti/testing/repositories';
import { describe, expect, it, onTestFinished } from 'vitest';
import { QUICK, useServices } from '../services.ts';
import { eventually } from '../wait.ts';
import { docker } from './engine.ts';

const COMMIT = 'c'.repeat(40);
/** Like vLLM, it notes the commit of the branch in its cache, and then becomes healthy. */
const SERVER = `
  busybox mkdir -p /hf/hub/models--a--b/refs && echo ${COMMIT} > /hf/hub/models--a--b/refs/main
  echo "$VERSION $0 end"; exec busybox sleep 600`;

describe.skipIf(BUSYBOX === null)('the nodes of a version', { tags: 'docker' }, () => {
  const services = useServices();

  it('run the image and the commit of the first one, and the tag once that image is deleted', async () => {
    const registry = await openRepositories();
    onTestFinished(registry.close);
    const root = join(services.dir(), 'image');
    mkdirSync(join(root, 'bin'), { recursive: true });
    for (const name of ['busybox', 'sh']) copyFileSync(BUSYBOX ?? '', join(root, 'bin', name));

    /** Runs a node that has no image yet. Returns what it has printed and reported. */
    async function runNode(name: string, recorded: Record<string, string>) {
      const reported: Record<string, string> = {};
      const pins = {
        recorded: () => recorded,
        report: (key: string, value: string) => Object.assign(reported, { [key]: value }),
      };
      const workload = {
        image: registry.image,
        args: ['/bin/sh', '-c', SERVER],
        environment: { HF_HOME: '/hf' },
        hubModel: { id: 'a/b', branch: 'main' },
        healthCommand: { ...QUICK, command: ['/bin/busybox', 'test', '-s', '/hf/hub/models--a--b/refs/main'] },
      };
      const service = services.container(workload, { pins, logDir: join(services.dir(), 'logs', name) }, name);
      const printed = await service.prints('end', `${name}/web`);
      await eventually(
        () => reported,
        (all) => 'model:web' in all,
      );
      await service.stop(0);
      docker('rmi', '--force', docker('inspect', '--format', '{{.Id}}', reported['image:web'] ?? ''));
      return [printed.trim(), reported] as const;
    }

    const tried = registry.push(root, 'one');
    const recorded = { 'image:web': tried, 'model:web': COMMIT };
    expect(await runNode('i-1', {})).toEqual(['one /bin/sh end', recorded]);
    // Docker remembers the manifests of removed images, so the deleted image is one that it has never pulled.
    const deleted = registry.push(root, 'deleted');
    registry.deleteImage(deleted);
    const later = registry.push(root, 'two');
    expect(await runNode('i-2', recorded)).toEqual([`one --revision=${COMMIT} end`, recorded]);
    const substituted = await runNode('i-3', { ...recorded, 'image:web': deleted });
    expect(substituted).toEqual([`two --revision=${COMMIT} end`, { ...recorded, 'image:web': later }]);
  });
});
