/** An option that no seed sets is never simulated, so the generator must vary each one that a decision reads. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Field } from '@synkti/core/spec/field';
import { SCALING_METRICS } from '@synkti/core/spec/spec';
import { expect, it, vi } from 'vitest';
import { storiesOf } from './story/pairs.ts';
import { specsOf } from './story/play.ts';

/** The options that no seed varies, by the reason. A name also stands for the options inside it. */
const FIXED: Readonly<Record<string, readonly string[]>> = {
  'They only name things, or the parser sets them.': [
    ...['format', 'changedMs', 'cluster', 'clusterUid', 'bucket', 'logGroup', 'gossip.port', 'gossip.secretId'],
    ...['launch.templateId', 'launch.instanceTypes', 'scaling.targets.placeholder'],
  ],
  'It only refuses tasks without a container, and the model has no containers.': ['workloads.processes'],
  'No decision reads it. A launch only builds its volume from it: see core/test/slots/volume.test.ts.': [
    'launch.rootVolume',
  ],
  'Only the host reads them, to start and to check a program.': [
    ...['secrets', 'variablesDigest', 'roleArn', 'workingDirectory', 'peerPorts', 'health', 'healthCommand'],
    ...['useImageUser', 'needsInstanceMetadata', 'shmSizeMiB', 'suspend.criuFolder', 'inspection', 'objects'],
  ].map((name) => `workloads.${name}`),
};

/** The values of each option in the specs of the seeds. The parser itself says which options exist. */
function valuesOfOptions(): Map<string, Set<string>> {
  const values = new Map<string, Set<string>>();
  const { at } = Field.prototype;
  const spy = vi.spyOn(Field.prototype, 'at').mockImplementation(function (this: Field, key) {
    const field = at.call(this, key);
    const name = field.name.replace(/^spec\.|\[\d+\]/g, '');
    if (this.name.startsWith('spec'))
      values.set(name, (values.get(name) ?? new Set()).add(JSON.stringify(field.json ?? null)));
    return field;
  });
  try {
    for (let seed = 1; seed <= 300; seed++) for (const story of storiesOf(seed)) specsOf(story);
  } finally {
    spy.mockRestore();
  }
  return values;
}

it('the seeds vary every option of the spec that a decision reads', () => {
  const values = valuesOfOptions();
  const fixed = Object.values(FIXED).flat();
  // Inside an optional part, an option has been set if that part is sometimes absent.
  const unvaried = [...values].filter(([name, { size }]) => size < 2 && !name.startsWith('scaling.sqs.'));
  const isFixed = (name: string): boolean => fixed.some((one) => name === one || name.startsWith(`${one}.`));
  expect(unvaried.map(([name]) => name).filter((name) => !isFixed(name))).toEqual([]);
  expect(fixed.filter((name) => !values.has(name))).toEqual([]);
  expect([...(values.get('scaling.targets.metric') ?? [])].map((json) => JSON.parse(json)).sort()).toEqual(
    SCALING_METRICS.toSorted(),
  );
});

it('no controller reads an option that is left to the host', () => {
  const source = ['node', 'drain', 'slots', 'scaling', 'safety', 'tasks/worker']
    .map((folder) => join(import.meta.dirname, '../../core', folder))
    .flatMap((folder) => readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file)))
    .flatMap((file) => (file.endsWith('.ts') ? readFileSync(file, 'utf8') : []))
    .join('')
    .replace(/\/\*[\s\S]*?\*\/|\/\/.*/g, '');
  // Controllers see only whether there is a health check, and seeds vary that. `processes` is also a word of messages.
  const names = Object.values(FIXED)
    .flat()
    .filter((name) => /^workloads\.(?!health|processes)/.test(name));
  expect(names.filter((name) => new RegExp(`\\b${name.split('.').at(-1)}\\b`).test(source))).toEqual([]);
});
