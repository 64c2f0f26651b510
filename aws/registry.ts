/**
 * Asks a container registry whether it still has an image. Only a clear answer counts as missing, because an alarm
 * follows. Everything else throws, including the answer of a registry that requires a login.
 *
 * @see https://github.com/opencontainers/distribution-spec/blob/main/spec.md#checking-if-content-exists-in-the-registry
 */
import { hostName, isLoopbackName } from '@synkti/core/loopback';
import { type ImageName, parseImageName } from '@synkti/core/spec/images';
import { isObject, jsonIn } from '@synkti/core/text/json';
import type { Credentials } from './client.ts';
import { serviceUrl } from './hosts.ts';
import { fetchFrom, signedCall } from './signed-call.ts';

interface RegistryAccess {
  readonly credentials: () => Promise<Credentials>;
  /** True if the cluster runs on an emulator. Its nodes then share this machine, and nothing outside of it is asked. */
  readonly isEmulated: boolean;
  readonly signal: AbortSignal;
}

export async function hasImage(image: string, access: RegistryAccess): Promise<boolean> {
  const name = parseImageName(image);
  const isLocal = isLoopbackName(hostName(name.registry));
  if (access.isEmulated && !isLocal) throw new Error('A rehearsal asks only registries on this machine');
  if (!access.isEmulated && isLocal) throw new Error('Only the nodes reach its registry');
  if (name.ecr !== null) return hasEcrImage(name, new URL(serviceUrl('api.ecr', name.ecr.region)), access);
  return hasPublicImage(name, new URL(`${isLocal ? 'http' : 'https'}://${name.registry}`), access.signal);
}

/** A registry answers 404 if the image has none of the accepted formats. */
const FORMATS = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');

async function hasPublicImage(
  { repository, reference }: ImageName,
  origin: URL,
  signal: AbortSignal,
): Promise<boolean> {
  const url = new URL(`/v2/${repository}/manifests/${reference}`, origin);
  const headers: Record<string, string> = { accept: FORMATS };
  // Docker Hub counts a GET as a pull, but not a HEAD.
  let response = await fetchFrom(url, { method: 'HEAD', headers, signal });
  if (response.status === 401) {
    headers.authorization = `Bearer ${await anonymousToken(response, repository, origin, signal)}`;
    response = await fetchFrom(url, { method: 'HEAD', headers, signal });
  }
  if (response.ok) return true;
  // A proxy can answer 404 too. Only a registry names one of these errors.
  const body = response.status === 404 ? await (await fetchFrom(url, { method: 'GET', headers, signal })).text() : '';
  if (/"(MANIFEST_UNKNOWN|NAME_UNKNOWN)"/.test(body)) return false;
  throw new Error(`Its registry answers with status ${response.status}`);
}

/** Most registries require a token even for a public image, and say in their refusal where to get one. */
async function anonymousToken(
  refusal: Response,
  repository: string,
  origin: URL,
  signal: AbortSignal,
): Promise<string> {
  const challenge = refusal.headers.get('www-authenticate') ?? '';
  const [realm = '', service] = ['realm', 'service'].map((key) => new RegExp(`${key}="([^"]*)"`).exec(challenge)?.[1]);
  const url = /^Bearer /i.test(challenge) && URL.canParse(realm) ? new URL(realm) : null;
  // The answer of a registry on this machine must not lead to another one, nor any other to plain HTTP.
  const isAllowed = origin.protocol === 'https:' ? url?.protocol === 'https:' : url?.hostname === origin.hostname;
  if (url === null || !isAllowed) throw new Error('Its registry requires a login');
  if (service !== undefined) url.searchParams.set('service', service);
  url.searchParams.set('scope', `repository:${repository}:pull`);
  const answer = jsonIn(await (await fetchFrom(url, { method: 'GET', headers: {}, signal })).text());
  const token = isObject(answer) ? (answer.token ?? answer.access_token) : undefined;
  if (typeof token !== 'string') throw new Error('Its registry requires a login');
  return token;
}

interface EcrAnswer {
  readonly __type?: string;
  readonly imageDetails?: readonly { readonly imageStatus?: string }[];
  readonly pullThroughCacheRules?: readonly { readonly ecrRepositoryPrefix?: string }[];
}

/** @param url the address of ECR's API */
export async function hasEcrImage(
  { repository, reference, ecr }: ImageName,
  url: URL,
  { credentials, signal }: Omit<RegistryAccess, 'isEmulated'>,
): Promise<boolean> {
  async function ask(action: string, input: object): Promise<EcrAnswer> {
    const headers = {
      'content-type': 'application/x-amz-json-1.1',
      'x-amz-target': `AmazonEC2ContainerRegistry_V20150921.${action}`,
    };
    const body = JSON.stringify({ registryId: ecr?.account, ...input });
    const region = ecr?.region ?? '';
    const response = await signedCall({ service: 'ecr', region, credentials, url, headers, body, signal });
    const answer = (jsonIn(await response.text()) ?? {}) as EcrAnswer;
    if (response.ok || /(Image|Repository)NotFoundException$/.test(answer.__type ?? '')) return answer;
    throw new Error(`ecr:${action} fails with ${answer.__type ?? `status ${response.status}`}`);
  }
  const imageId = reference.includes(':') ? { imageDigest: reference } : { imageTag: reference };
  const { imageDetails = [] } = await ask('DescribeImages', { repositoryName: repository, imageIds: [imageId] });
  // A lifecycle rule can also move an image to the archive, from which it cannot be pulled.
  if (imageDetails.some(({ imageStatus = 'ACTIVE' }) => imageStatus === 'ACTIVE')) return true;
  const { pullThroughCacheRules: rules = [] } = await ask('DescribePullThroughCacheRules', { maxResults: 1_000 });
  const isCached = rules.some(
    ({ ecrRepositoryPrefix: prefix }) => prefix === 'ROOT' || repository.startsWith(`${prefix}/`),
  );
  if (isCached) throw new Error('ECR lacks it, but a pull through cache can fetch it');
  return false;
}
