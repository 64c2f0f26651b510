/**
 * A read-only registry with the images of this machine's Docker engine, because booted nodes have no other network. It
 * implements what `docker pull` needs of the API of registries.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, mkdtempSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import type { Docker } from './machine-image.ts';

const MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json';
/** Docker Hub's images have no registry in their names. Nodes find them through a mirror at this address. */
export const HUB_MIRROR = '127.0.0.1';

interface Blob {
  readonly path: string;
  readonly size: number;
  readonly digest: string;
}

export class ImageRegistry {
  readonly #folder: string;
  readonly #docker: Docker;
  readonly #blobs = new Map<string, Blob>();
  readonly #ports = new Map<number, Promise<number>>();
  readonly #manifests = new Map<string, Promise<string>>();

  /** @param folder for the layers. The caller deletes it. */
  constructor(folder: string, docker: Docker) {
    this.#folder = folder;
    this.#docker = docker;
  }

  /** Listens on a port of 127.0.0.1 until the process ends. Returns the port. */
  listen(port: number): Promise<number> {
    const listening = this.#ports.get(port) ?? this.#open(port);
    this.#ports.set(port, listening);
    return listening;
  }

  async #open(port: number): Promise<number> {
    const server = createServer((request, response) => {
      this.#answer(request, response).catch((error) => {
        // The client may end the connection after the last byte.
        if (response.headersSent) return void response.destroy();
        const message = String(error?.stderr ?? error).trim();
        response.writeHead(404, { 'content-type': 'application/json' });
        response.end(JSON.stringify({ errors: [{ code: 'MANIFEST_UNKNOWN', message }] }));
      });
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    server.unref();
    return (server.address() as AddressInfo).port;
  }

  async #answer({ url = '', method, headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    response.setHeader('connection', 'close');
    const [, repository = '', kind, reference = ''] = /^\/v2\/(.+)\/(manifests|blobs)\/([^/]+)$/.exec(url) ?? [];
    if (kind === undefined) {
      response.end('{}');
      return;
    }
    const blob = this.#blobs.get(reference);
    if (blob !== undefined && kind === 'blobs') {
      response.writeHead(200, { 'content-length': blob.size, 'docker-content-digest': blob.digest });
      if (method === 'HEAD') response.end();
      else await pipeline(createReadStream(blob.path), response);
      return;
    }
    const host = headers.host ?? '';
    const name = host === HUB_MIRROR ? repository.replace(/^library\//, '') : `${host}/${repository}`;
    const manifest = await this.#manifestOf(`${name}${reference.startsWith('sha256:') ? '@' : ':'}${reference}`);
    const digest = digestOf(manifest);
    response.writeHead(200, {
      'content-type': MANIFEST,
      'content-length': manifest.length,
      'docker-content-digest': digest,
    });
    response.end(method === 'HEAD' ? undefined : manifest);
  }

  #manifestOf(image: string): Promise<string> {
    // The engine asks again by the digest of the manifest that it got.
    const made = this.#manifests.get(image) ?? this.#manifests.get(image.replace(/^.*@/, '')) ?? this.#export(image);
    this.#manifests.set(image, made);
    return made;
  }

  async #export(image: string): Promise<string> {
    const folder = mkdtempSync(join(this.#folder, 'image-'));
    await this.#docker.run('save', '--output', join(folder, 'image.tar'), image);
    await promisify(execFile)('tar', ['-xf', join(folder, 'image.tar'), '-C', folder]);
    const [{ Config, Layers }] = JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8'));
    const part = async (path: string, type: string) => {
      const { size, digest } = await this.#add(join(folder, path));
      return { mediaType: `application/vnd.docker.${type}`, size, digest };
    };
    const config = await part(Config, 'container.image.v1+json');
    const layers = [];
    for (const path of Layers) layers.push(await part(path, 'image.rootfs.diff.tar.gzip'));
    const manifest = JSON.stringify({ schemaVersion: 2, mediaType: MANIFEST, config, layers });
    this.#manifests.set(digestOf(manifest), Promise.resolve(manifest));
    return manifest;
  }

  async #add(path: string): Promise<Blob> {
    const hash = createHash('sha256');
    let size = 0;
    for await (const piece of createReadStream(path)) {
      hash.update(piece);
      size += piece.length;
    }
    const blob = { path, size, digest: `sha256:${hash.digest('hex')}` };
    this.#blobs.set(blob.digest, blob);
    return blob;
  }
}

const digestOf = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`;
