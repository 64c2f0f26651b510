/** Changes of the spec with parameter versions and simultaneous writers. */
import { GetParameterCommand, PutParameterCommand } from '@aws-sdk/client-ssm';
import { specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import { changeSpec, edited, type SpecJson, type SpecTarget } from '../../src/cluster/change-spec.ts';

/** A parameter with its versions. The functions in `before` run before each write, as other writers. */
class Store {
  readonly versions: string[] = [];
  readonly before: (() => void)[] = [];

  constructor(spec: object) {
    this.versions.push(JSON.stringify(spec));
  }

  get latest(): SpecJson {
    return JSON.parse(this.versions.at(-1) ?? '') as SpecJson;
  }

  put(change: SpecJson): void {
    this.versions.push(JSON.stringify({ ...this.latest, ...change }));
  }

  async send(command: unknown): Promise<object> {
    if (command instanceof GetParameterCommand) {
      const [, version] = /:(\d+)$/.exec(command.input.Name ?? '') ?? [];
      const Version = version === undefined ? this.versions.length : Number(version);
      return { Parameter: { Value: this.versions[Version - 1], Version } };
    }
    if (!(command instanceof PutParameterCommand)) throw new Error('no such call');
    this.before.shift()?.();
    this.versions.push(command.input.Value ?? '');
    return { Version: this.versions.length };
  }
}

const found = (store: Store): SpecTarget => ({
  ssm: store as unknown as SpecTarget['ssm'],
  name: 'web',
  parameter: '/synkti/web/spec',
  parameterVersion: store.versions.length,
});
const scale =
  (desired: number) =>
  (json: SpecJson): void => {
    json.desired = desired;
  };

describe('changeSpec', () => {
  it('writes a new version and changes nothing else', async () => {
    const store = new Store({ ...specOf(), version: 1 });
    expect(await changeSpec(found(store), scale(9))).toEqual({ version: 2, between: 0 });
    expect(store.latest).toEqual({ ...specOf(), version: 2, desired: 9 });
  });

  it('fails when the spec changed since it was read', async () => {
    const store = new Store({ ...specOf(), version: 1 });
    const seen = found(store);
    store.put({ desired: 5 });
    await expect(changeSpec(seen, scale(9))).rejects.toThrow('(from version 1 to 2), so nothing was changed');
    expect(store.versions).toHaveLength(2);
  });

  it('keeps a change that another writer makes between the read and the write', async () => {
    const store = new Store({ ...specOf(), version: 1 });
    store.before.push(() => store.put({ bucket: 'another-bucket' }));
    expect(await changeSpec(found(store), scale(9))).toEqual({ version: 4, between: 1 });
    expect(store.latest).toMatchObject({ desired: 9, bucket: 'another-bucket', version: 4 });
  });

  it('keeps both changes when two programs write at the same time', async () => {
    const store = new Store({ ...specOf(), version: 1 });
    const seen = { ...found(store), parameterVersion: undefined };
    await Promise.all([
      changeSpec(seen, scale(9)),
      changeSpec(seen, (json) => {
        json.bucket = 'another-bucket';
      }),
    ]);
    expect(store.latest).toMatchObject({ desired: 9, bucket: 'another-bucket' });
  });

  it('fails when another program writes continuously', async () => {
    const store = new Store({ ...specOf(), version: 1 });
    for (let i = 0; i < 20; i++) store.before.push(() => store.put({ bucket: `bucket-${i}` }));
    await expect(changeSpec(found(store), scale(9))).rejects.toThrow('changes the spec of cluster "web"');
  });

  it('continues from the higher version, and rejects an invalid spec', () => {
    const json = JSON.stringify({ ...specOf(), version: 40 });
    expect(JSON.parse(edited(json, 7, scale(1), { name: 'web' }))).toMatchObject({ version: 41 });
    expect(JSON.parse(edited(json, 50, scale(1), { name: 'web' }))).toMatchObject({ version: 51 });
    expect(() => edited(json, 7, scale(-1), { name: 'web' })).toThrow(
      'Cannot change the spec of cluster "web": spec.desired',
    );
  });

  it('never writes two consecutive braces, which SSM rejects', () => {
    const json = JSON.stringify({
      ...specOf(),
      bucket: 'some-bucket',
      workloads: [{ name: 'w', kind: 'process', command: ['{{x}}'] }],
    });
    const text = edited(json, 7, scale(1), { name: 'web' });
    expect(text).not.toContain('{{');
    expect(JSON.parse(text).workloads[0].command).toEqual(['{{x}}']);
  });
});
