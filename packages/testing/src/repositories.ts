/** A package index and an image registry on this machine, whose contents a test changes while its tasks run. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { zip } from '@synkti/aws/zip';

export function wheel(name: string, version: string, requires: readonly string[] = []): Buffer {
  const info = `${name}-${version}.dist-info`;
  const files = {
    [`${name}.py`]: `VERSION = "${version}"`,
    [`${info}/METADATA`]: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n${requires.map((one) => `Requires-Dist: ${one}\n`).join('')}`,
    [`${info}/WHEEL`]: 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    [`${info}/RECORD`]: '',
  };
  return zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
}

const digestOf = (body: Buffer): string => `sha256:${createHash('sha256').update(body).digest('hex')}`;
const MANIFEST = 'application/vnd.oci.image.manifest.v1+json';

export async function openRepositories() {
  /** The bodies by their paths. */
  const files = new Map<string, Buffer>();
  const state = { status: 200, wheelRequests: 0 };
  const server = createServer(({ url = '' }, response) => {
    const path = url.replace(/\?.*/, '');
    const body = files.get(path);
    const wheels = [...files.keys()].filter((one) => path.endsWith('/') && one.startsWith(path) && /\.whl$/.test(one));
    if (state.status !== 200) response.writeHead(state.status).end();
    else if (wheels.length > 0)
      response
        .writeHead(200, { 'content-type': 'text/html' })
        .end(wheels.map((one) => `<a href="${one}">${one}</a>`).join('\n'));
    else if (body === undefined) response.writeHead(path === '/v2/' ? 200 : 404).end();
    else {
      if (path.endsWith('.whl')) state.wheelRequests++;
      const type = path.includes('/manifests/') ? MANIFEST : 'application/octet-stream';
      const headers = { 'content-type': type, 'content-length': body.length, 'docker-content-digest': digestOf(body) };
      response.writeHead(200, headers).end(body);
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const wheelPath = (name: string, version: string): string => `/simple/${name}/${name}-${version}-py3-none-any.whl`;

  function addBlob(mediaType: string, body: Buffer) {
    files.set(`/v2/job/blobs/${digestOf(body)}`, body);
    return { mediaType: `application/vnd.oci.image.${mediaType}`, digest: digestOf(body), size: body.length };
  }

  return {
    state,
    index: `http://${host}/simple`,
    image: `${host}/job:latest`,
    publish: (name: string, version: string, requires?: readonly string[]) =>
      void files.set(wheelPath(name, version), wheel(name, version, requires)),
    withdraw: (name: string, version: string) => void files.delete(wheelPath(name, version)),

    /** Moves the tag to an image with the files of a folder and the variable VERSION. Returns its name with its digest. */
    push(folder: string, version: string): string {
      const layer = execFileSync('tar', ['-C', folder, '-c', '.'], { maxBuffer: 2 ** 26 });
      const config = {
        architecture: process.arch === 'x64' ? 'amd64' : process.arch,
        os: 'linux',
        config: { Env: [`VERSION=${version}`] },
        rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
      };
      const manifest = Buffer.from(
        JSON.stringify({
          schemaVersion: 2,
          mediaType: MANIFEST,
          config: addBlob('config.v1+json', Buffer.from(JSON.stringify(config))),
          layers: [addBlob('layer.v1.tar+gzip', gzipSync(layer))],
        }),
      );
      for (const name of ['latest', digestOf(manifest)]) files.set(`/v2/job/manifests/${name}`, manifest);
      return `${host}/job@${digestOf(manifest)}`;
    },
    deleteImage: (reference: string) => void files.delete(`/v2/job/manifests/${reference.split('@')[1]}`),
    close: () => void server.close().closeAllConnections(),
  };
}
