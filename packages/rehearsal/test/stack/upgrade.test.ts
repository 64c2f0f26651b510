import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@synkti/core/units';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { stackOfAssembly } from '../../src/stack/assembly.ts';
import { changesToCheck, formerRegion, formerStack } from '../../src/stack/upgrade.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synkti-test-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const CHOICE = { stack: null, cluster: null, parameters: {} };
const APP = { stack: 'Shop', region: 'eu-west-1', cluster: 'web', instanceType: 'm7g.large', port: 80, format: 1 };

/** Writes the output of `cdk synth`. */
function synth(name: string, change: Partial<typeof APP> = {}): string {
  const { stack, region, cluster, instanceType, port, format } = { ...APP, ...change };
  const launch = {
    templateId: 'lt-1',
    templateVersion: 1,
    pools: [{ instanceType, zone: `${region}a`, subnetId: 's' }],
  };
  const workloads = [{ kind: 'container', name: 'main', image: 'nginx', port }];
  const Value = JSON.stringify({ format, version: 1, cluster, clusterUid: 'e', desired: 4, launch, workloads });
  const template = { Resources: { Spec: { Type: 'AWS::SSM::Parameter', Properties: { Type: 'String', Value } } } };
  const properties = { templateFile: 'shop.template.json', stackName: stack };
  const artifacts = { [stack]: { type: 'aws:cloudformation:stack', environment: `aws://1/${region}`, properties } };
  const directory = join(folder, name);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'shop.template.json'), JSON.stringify(template));
  writeFileSync(join(directory, 'manifest.json'), JSON.stringify({ version: '1', artifacts }));
  return directory;
}

const current = (change?: Partial<typeof APP>) => stackOfAssembly(synth('current', change), CHOICE);

describe('the stack in production', () => {
  it('is found in cdk.out, in the folder around it, and by its template', () => {
    const directory = synth('production/cdk.out');
    for (const path of [directory, join(folder, 'production'), join(directory, 'shop.template.json')]) {
      expect(formerStack(path, current(), CHOICE)).toMatchObject({ name: 'Shop', assetsDir: directory });
    }
  });

  it.each([
    ['another stack', { stack: 'Store' }, /contains the stack Store, but the app deploys Shop/],
    ['another Region', { region: 'us-east-1' }, /for us-east-1, but the app deploys it to eu-west-1/],
    ['another cluster', { cluster: 'api' }, /would delete api with all its nodes and tasks. Set clusterName: 'api'/],
    ['a newer release', { format: 2 }, /newer release of Synkti/],
  ])('is rejected if it is %s', (_, change, message) => {
    expect(() => formerStack(synth('former', change), current(), CHOICE)).toThrow(message);
  });

  it('is rejected if a template is above the size limit for files', () => {
    const directory = synth('former');
    const template = join(directory, 'shop.template.json');
    // The file is sparse, so it takes no room on the disk.
    truncateSync(template, 300 * MIB);
    const reason = `${template}: it has 300 MiB, and the limit is 256 MiB.`;
    expect(() => formerStack(directory, current(), CHOICE)).toThrow(`Cannot read --upgrade-from ${reason}`);
    expect(() => formerStack(template, current(), CHOICE)).toThrow(reason);
  });

  it('gives its Region to an app that names none', () => {
    synth('production/cdk.out');
    const folders = [join(folder, 'production'), join(folder, 'none'), undefined];
    expect(folders.map(formerRegion)).toEqual(['eu-west-1', undefined, undefined]);
  });

  it('needs a folder with an assembly', () => {
    expect(() => formerStack(join(folder, 'none'), current(), CHOICE)).toThrow('the folder does not exist');
    expect(() => formerStack(folder, current(), CHOICE)).toThrow('the folder has no manifest.json. Use the cdk.out');
  });
});

describe('a deployment over it', () => {
  const upgrade = (change: Partial<typeof APP>) => ({
    former: formerStack(synth('former'), current(), CHOICE),
    current: current(change),
    rollsBack: false,
  });

  it('names smaller instance types and changed ports', () => {
    expect(changesToCheck(upgrade({}))).toEqual([]);
    expect(changesToCheck(upgrade({ instanceType: 'm7g.medium' }))).toEqual([
      'Check this change: the smallest instance type is m7g.medium instead of m7g.large. A rehearsal does not limit the nodes to its processors and memory.',
    ]);
    expect(changesToCheck(upgrade({ port: 3000 }))).toEqual([
      'Check this change: main must listen on port 3000 instead of 80.',
    ]);
  });
});
