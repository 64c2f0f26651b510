/** The Docker Engine API's calls for images. They are part of the client in docker-engine.ts. */

import { FAILED_PULL } from '@synkti/core/cloud/tags';
import { failure } from '@synkti/core/result';
import { CHANGE_TIMEOUT_MS, type DockerCall, type DockerResult, ignoreBody } from './docker-call.ts';
import { JsonLinesDecoder } from './docker-streams.ts';

export interface RegistryLogin {
  readonly username: string;
  readonly password: string;
}

/** What registries answer for an image that is deleted, or for which this node has no login. A network error is none of these. */
export const IMAGE_IS_GONE =
  /manifest unknown|HTTP 404|not found|does not exist|denied|unauthorized|no basic auth credentials/i;

/** A tar archive without files consists of two blocks of zeros. */
const EMPTY_TAR = '\0'.repeat(1_024);

export function imageCalls(call: DockerCall) {
  return {
    hasImage: (image: string): Promise<DockerResult<boolean>> =>
      call('GET', `${imagePath(image)}/json`, ({ status }) => status === 200, { acceptedStatuses: [404] }),

    /** Fails if the node lacks the image. */
    identifyImage: (image: string): Promise<DockerResult<ImageIdentity>> =>
      call('GET', `${imagePath(image)}/json`, ({ body }) => identityOf(image, JSON.parse(body) as ImageResponse)),

    /** Returns the IDs of all images on the node. */
    listImages: (): Promise<DockerResult<string[]>> =>
      call('GET', '/images/json', ({ body }) => (JSON.parse(body) as { Id: string }[]).map(({ Id }) => Id)),

    /** Fails if a container uses the image, even a stopped one. Succeeds if the image does not exist. */
    removeImage: (image: string): Promise<DockerResult<null>> =>
      call('DELETE', imagePath(image), ignoreBody, { acceptedStatuses: [404], timeoutMs: CHANGE_TIMEOUT_MS }),

    /** Returns the folder in which Docker stores its data, including the images. */
    dataFolder: (): Promise<DockerResult<string>> =>
      call('GET', '/info', ({ body }) => String((JSON.parse(body) as { DockerRootDir: string }).DockerRootDir)),

    /** Creates an image that contains no files. */
    createEmptyImage(image: string): Promise<DockerResult<null>> {
      const query = `fromSrc=-&repo=${encodeURIComponent(image)}`;
      return call('POST', `/images/create?${query}`, ignoreBody, { body: EMPTY_TAR, timeoutMs: CHANGE_TIMEOUT_MS });
    },

    async pull(
      image: string,
      timeoutMs: number,
      signal: AbortSignal,
      login?: RegistryLogin,
    ): Promise<DockerResult<null>> {
      const { name, tag } = splitImage(image);
      const query = `fromImage=${encodeURIComponent(name)}&tag=${encodeURIComponent(tag)}`;
      const progress = new JsonLinesDecoder();
      let streamError: string | null = null;
      const result = await call('POST', `/images/create?${query}`, ignoreBody, {
        timeoutMs,
        signal,
        headers: login === undefined ? {} : { 'x-registry-auth': encodeLogin(login) },
        onData: (chunk) => {
          for (const line of progress.feed(chunk)) {
            const { error } = line as { error?: unknown };
            if (typeof error === 'string') streamError = error;
          }
        },
      });
      const pullFailure = (status: number, reason: string) =>
        failure({ status, message: `${FAILED_PULL} ${image}: ${reason}` });
      // Status 200 means only that the pull has started. Docker reports later errors in the progress stream.
      if (streamError !== null) return pullFailure(200, streamError);
      return result.ok ? result : pullFailure(result.error.status, result.error.message);
    },
  };
}

/** Returns the environment variables that an image sets, as `NAME=value`. */
export const imageVariables = (call: DockerCall, image: string): Promise<DockerResult<readonly string[]>> =>
  call('GET', `${imagePath(image)}/json`, ({ body }) => (JSON.parse(body) as ImageResponse).Config?.Env ?? []);

export interface ImageIdentity {
  readonly id: string;
  /** The image's name with its digest in the registry. An image that was built on this machine can lack one. */
  readonly reference?: string | undefined;
}

function identityOf(image: string, { Id: id, RepoDigests }: ImageResponse): ImageIdentity {
  if (image.includes('@')) return { id, reference: image };
  // Docker lists the images of Docker Hub by their short names.
  const shortName = (one: string): string => splitImage(one).name.replace(/^((index\.)?docker\.io\/)?(library\/)?/, '');
  return { id, reference: RepoDigests?.find((one) => shortName(one) === shortName(image)) };
}

interface ImageResponse {
  Id: string;
  RepoDigests?: string[] | null;
  Config?: { Env?: string[] | null } | null;
}

const imagePath = (image: string): string => `/images/${image.split('/').map(encodeURIComponent).join('/')}`;

/** Docker expects the URL-safe Base64 alphabet with padding, which the `base64url` encoding of Node.js omits. */
const encodeLogin = (login: RegistryLogin): string =>
  Buffer.from(JSON.stringify(login)).toString('base64').replaceAll('+', '-').replaceAll('/', '_');

/** Splits an image reference into its name and its tag or digest. */
export function splitImage(image: string): { readonly name: string; readonly tag: string } {
  const atSign = image.indexOf('@');
  if (atSign >= 0) return { name: image.slice(0, atSign), tag: image.slice(atSign + 1) };
  const colon = image.lastIndexOf(':');
  // A colon before a slash introduces the registry's port, not a tag.
  if (colon > image.lastIndexOf('/')) return { name: image.slice(0, colon), tag: image.slice(colon + 1) };
  return { name: image, tag: 'latest' };
}
