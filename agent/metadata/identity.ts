/**
 * Finds out which node this is. The instance metadata service (IMDS) describes the instance, and the tags that were set
 * at its launch name its cluster and its slot. None of this is in the user data, so all slots can share one launch
 * template.
 */
import { isIPv4 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CloudResult } from '@synkti/core/cloud/calls';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { launchFromTags, TAG } from '@synkti/core/cloud/tags';
import { failure, type Result, success } from '@synkti/core/result';
import { type WallMs, wallMs } from '@synkti/core/time';
import type { Imds, ImdsResponse } from './imds.ts';

export interface Identity {
  readonly instanceId: string;
  readonly instanceType: string;
  readonly region: string;
  readonly zone: string;
  /** This is absent if IMDS does not list it. */
  readonly subnetId?: string;
  readonly lifecycle: 'spot' | 'on-demand';
  readonly privateIp: string;
  readonly cluster: string;
  readonly clusterUid: string;
  readonly slotLaunch: SlotLaunch;
  /** The version of the launch template, or 0 if the instance has no valid tag for it. */
  readonly templateVersion: number;
  /** The digest of the launch template, or null if the instance has no tag for it. */
  readonly templateDigest: string | null;
  /** This is only present if the node was launched to try out a new version. */
  readonly trial?: string;
  /** The disk that tasks may reserve. This is only present if the launch has enlarged the root volume for them. */
  readonly diskGiB?: number;
  /** When EC2 launched the instance, to the second. It only informs users, so it is absent if IMDS has not told. */
  readonly launchedMs?: WallMs;
}

type MetadataReader = Pick<Imds, 'get'>;
type Strings = Readonly<Record<string, string | undefined>>;

/** The path below `meta-data/` for each of the instance's attributes. */
const ATTRIBUTE_PATHS = {
  instanceId: 'instance-id',
  instanceType: 'instance-type',
  region: 'placement/region',
  zone: 'placement/availability-zone',
  lifecycle: 'instance-life-cycle',
  privateIp: 'local-ipv4',
} as const;

const TAGS_PATH = 'meta-data/tags/instance/';
const REQUIRED_TAGS: readonly string[] = [TAG.cluster, TAG.clusterUid, TAG.slot, TAG.generation, TAG.attempt];
const OPTIONAL_TAGS: readonly string[] = [TAG.template, TAG.templateDigest, TAG.trial, TAG.disk];

const MAX_ATTEMPTS_PER_VALUE = 5;
const RETRY_DELAY_MS = 100;

/** Reads the identity from IMDS. After a failure, the caller retries with a backoff. */
export async function readIdentity(imds: MetadataReader): Promise<Result<Identity>> {
  const attributes = await readAttributes(imds);
  if (!attributes.ok) return attributes;
  const tags = await readTags(imds);
  if (!tags.ok) return tags;
  return parseIdentity(attributes.value, tags.value);
}

async function readAttributes(imds: MetadataReader): Promise<Result<Strings>> {
  const attributes: Record<string, string> = {};
  for (const [name, path] of Object.entries(ATTRIBUTE_PATHS)) {
    const { status, body } = await getWithRetries(imds, `meta-data/${path}`);
    if (status !== 200) return failure(`IMDS has no ${path} (status ${status})`);
    attributes[name] = body.trim();
  }
  const mac = await getWithRetries(imds, 'meta-data/mac');
  const path = `meta-data/network/interfaces/macs/${mac.body.trim()}/subnet-id`;
  const { status, body } = mac.status === 200 ? await getWithRetries(imds, path) : mac;
  if (status === 200) attributes.subnetId = body.trim();
  else if (status !== 404) return failure(`IMDS returned no subnet (status ${status})`);
  const document = await getWithRetries(imds, 'dynamic/instance-identity/document');
  attributes.pendingTime = /"pendingTime"\s*:\s*"([^"]*)"/.exec(document.body)?.[1] ?? '';
  return success(attributes);
}

async function readTags(imds: MetadataReader): Promise<Result<Strings>> {
  const tags: Record<string, string> = {};
  for (const key of [...REQUIRED_TAGS, ...OPTIONAL_TAGS]) {
    const { status, body } = await getWithRetries(imds, `${TAGS_PATH}${key}`);
    if (status === 200) tags[key] = body.trim();
    else if (status !== 404) return failure(`IMDS returned no value for the tag ${key} (status ${status})`);
    else if (REQUIRED_TAGS.includes(key)) {
      return failure(
        `IMDS has no tag ${key}. Launch the instance with Synkti, and enable InstanceMetadataTags in its template.`,
      );
    }
  }
  return success(tags);
}

/**
 * Retries a single value after a server error, because the caller would start over with all values, and wait longer.
 */
async function getWithRetries(imds: MetadataReader, path: string): Promise<ImdsResponse> {
  for (let attempt = 1; ; attempt++) {
    const response = await imds.get(path);
    if (response.status < 500 || attempt === MAX_ATTEMPTS_PER_VALUE) return response;
    await sleep(RETRY_DELAY_MS * attempt);
  }
}

/** Validates the attributes and tags that IMDS returned, and combines them into an identity. */
export function parseIdentity(attributes: Strings, tags: Strings): Result<Identity> {
  const { instanceId = '', instanceType = '', region = '', zone = '', lifecycle = '', privateIp = '' } = attributes;
  if (!/^i-[0-9a-f]{8,32}$/.test(instanceId)) {
    return failure(`IMDS returned an invalid instance ID: ${quote(instanceId)}`);
  }
  if (!isIPv4(privateIp)) return failure(`IMDS returned an invalid local-ipv4: ${quote(privateIp)}`);
  if (!/^[a-z]{2}[a-z0-9-]{2,30}$/.test(region)) return failure(`IMDS returned an invalid Region: ${quote(region)}`);
  if (zone === '' || instanceType === '') return failure('IMDS returned no Availability Zone or no instance type');

  const cluster = tags[TAG.cluster] ?? '';
  if (!/^[a-z][a-z0-9-]{0,23}$/.test(cluster)) {
    return failure(`The tag ${TAG.cluster} is not a valid cluster name: ${quote(cluster)}`);
  }
  const clusterUid = tags[TAG.clusterUid] ?? '';
  if (!/^[A-Za-z0-9]{1,12}$/.test(clusterUid)) {
    return failure(`The tag ${TAG.clusterUid} is not a valid cluster UID: ${quote(clusterUid)}`);
  }
  const slotLaunch = launchFromTags(tags);
  if (slotLaunch === null) {
    return failure(`The tags ${TAG.slot}, ${TAG.generation}, and ${TAG.attempt} are not valid numbers`);
  }

  const templateVersion = tags[TAG.template] ?? '';
  const trial = tags[TAG.trial];
  const disk = tags[TAG.disk] ?? '';
  const { subnetId = '' } = attributes;
  const launchedMs = Date.parse(attributes.pendingTime ?? '');
  return success({
    instanceId,
    instanceType,
    region,
    zone,
    ...(/^subnet-[0-9a-z]{1,17}$/.test(subnetId) && { subnetId }),
    lifecycle: lifecycle === 'spot' ? 'spot' : 'on-demand',
    privateIp,
    cluster,
    clusterUid,
    slotLaunch,
    templateVersion: /^\d{1,9}$/.test(templateVersion) ? Number(templateVersion) : 0,
    templateDigest: tags[TAG.templateDigest] ?? null,
    ...(trial === undefined ? {} : { trial }),
    ...(/^[1-9]\d{0,8}$/.test(disk) && { diskGiB: Number(disk) }),
    ...(launchedMs > 0 && { launchedMs: wallMs(launchedMs) }),
  });
}

/** Shortens and quotes an invalid value for an error message. */
const quote = (text: string): string => JSON.stringify(text.slice(0, 60));

/**
 * Wraps an IMDS client, so that a tag that IMDS does not have is looked up in the EC2 API instead. EC2 refuses to put
 * tags into the metadata if any of them has a key such as `Cost Center`, which some companies require
 * (lib/node/launch-template.ts).
 *
 * EC2 can list a new instance a minute late, so it is not asked for an optional tag if IMDS has had all required ones. This
 * assumes that IMDS shows the tags of one launch request together.
 */
export function withInstanceTags<T extends MetadataReader>(
  imds: T,
  readTagsFromEc2: (instanceId: string, region: string) => Promise<CloudResult<Readonly<Record<string, string>>>>,
): T {
  let cachedTags: Strings | null = null;
  return {
    ...imds,
    async get(path: string) {
      const response = await imds.get(path);
      if (response.status !== 404 || !path.startsWith(TAGS_PATH)) return response;
      const key = path.slice(TAGS_PATH.length);
      if (cachedTags === null) {
        if (OPTIONAL_TAGS.includes(key)) return response;
        const instanceId = await imds.get('meta-data/instance-id');
        const region = await imds.get('meta-data/placement/region');
        const tags = await readTagsFromEc2(instanceId.body.trim(), region.body.trim());
        // Status 0 stands for "no response", which makes the caller try again.
        if (!tags.ok || Object.keys(tags.value).length === 0) return { status: 0, body: '' };
        cachedTags = tags.value;
      }
      const value = cachedTags[key];
      return value === undefined ? response : { status: 200, body: value };
    },
  };
}
