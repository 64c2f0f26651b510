import { expect, it } from 'vitest';
import { readIdentity, withInstanceTags } from '../../metadata/identity.ts';
import type { Imds } from '../../metadata/imds.ts';

const METADATA: Readonly<Record<string, string>> = {
  'meta-data/instance-id': 'i-0123456789abcdef0',
  'meta-data/instance-type': 'm7g.large',
  'meta-data/placement/region': 'eu-west-1',
  'meta-data/placement/availability-zone': 'eu-west-1a',
  'meta-data/instance-life-cycle': 'spot',
  'meta-data/local-ipv4': '10.0.0.7',
};
const TAGS = {
  'Cost Center': '42',
  'synkti:cluster': 'web',
  'synkti:cluster-uid': 'e1',
  'synkti:slot': '3',
  'synkti:generation': '2',
  'synkti:launch-attempt': '0',
  'synkti:template': '7',
};

it('finds the slot of a node whose tags are not in the instance metadata, also if EC2 knows the node late', async () => {
  const imds = {
    get: async (path: string) => ({ status: path in METADATA ? 200 : 404, body: METADATA[path] ?? '' }),
  };
  const asked: string[] = [];
  const late = { kind: 'not-found', code: 'InvalidInstanceID.NotFound', message: '' } as const;
  const reader = withInstanceTags(imds as Imds, async (id, region) => {
    asked.push(`${id} ${region}`);
    return asked.length === 1 ? { ok: false, error: late } : { ok: true, value: TAGS };
  });
  expect(await readIdentity(reader)).toMatchObject({ ok: false });
  expect(await readIdentity(reader)).toMatchObject({
    ok: true,
    value: { cluster: 'web', slotLaunch: { slot: 3, generation: 2, attempt: 0 }, templateVersion: 7 },
  });
  expect(asked).toEqual(Array(2).fill('i-0123456789abcdef0 eu-west-1'));
});

it('does not wait for EC2 if the instance metadata has the tags', async () => {
  const known = {
    ...METADATA,
    ...Object.fromEntries(Object.entries(TAGS).map(([key, value]) => [`meta-data/tags/instance/${key}`, value])),
  };
  const imds = { get: async (path: string) => ({ status: path in known ? 200 : 404, body: known[path] ?? '' }) };
  const reader = withInstanceTags(imds, async () => ({ ok: true, value: {} }));
  expect(await readIdentity(reader)).toMatchObject({ ok: true, value: { templateVersion: 7, templateDigest: null } });
});
