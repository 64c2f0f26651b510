/** A small mirror of Debian, whose CRIU is this machine's `true`. test/integ/journeys/suspend.ts uses the real one. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { machine, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { isBundle, makeBundle } from '../src/criu/bundle.ts';

const PROGRAM = '/bin/true';
const files = new Map<string, Buffer>();
const server = createServer((request, response) => {
  const body = files.get(request.url?.replace('/debian/', '') ?? '');
  response.writeHead(body === undefined ? 404 : 200).end(body);
});
let [root, folder, source] = ['', '', { mirror: '', suite: 'next' }];

/** Publishes a package with these files, and returns its paragraph of the index. */
function publish(name: string, depends: string, content: readonly (readonly [string, string])[]): string {
  mkdirSync(join(root, name));
  for (const [path, from] of content) cpSync(realpathSync(from), join(root, name, path));
  const data = execFileSync('tar', ['-cf', '-', '.'], { cwd: join(root, name), maxBuffer: 2 ** 26 });
  const header = (member: string, size: number) => `${member.padEnd(48)}${String(size).padEnd(10)}\`\n`;
  // A member with an odd size is followed by a padding byte.
  const start = `!<arch>\n${header('control.tar', 3)}abc\n${header('data.tar', data.length)}`;
  const deb = Buffer.concat([Buffer.from(start), data]);
  files.set(`pool/${name}.deb`, deb);
  const sha256 = createHash('sha256').update(deb).digest('hex');
  return `Package: ${name}\nVersion: 4.2-1\nDepends: ${depends}\nFilename: pool/${name}.deb\nSHA256: ${sha256}`;
}

describe.skipIf(process.platform !== 'linux')('a bundle of CRIU', () => {
  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'synkti-mirror-'));
    folder = join(root, 'app/criu');
    const libraries = execFileSync('ldd', [PROGRAM], { encoding: 'utf8' }).match(/\/\S+/g) ?? [];
    const inBoth = (path: string) =>
      ['x86_64', 'aarch64'].map((name) => [`usr/lib/${name}-linux-gnu/${basename(path)}`, path] as const);
    const index = [
      publish('criu', 'python3:any, libfirst (>= 1) | libother', [['usr/sbin/criu', PROGRAM]]),
      publish('libfirst', 'libc6', []),
      publish('libc6', 'libfirst', libraries.flatMap(inBoth)),
      ...['python3', 'libother'].map((name) => publish(name, '', [])),
    ].join('\n\n');
    for (const name of ['amd64', 'arm64']) files.set(`dists/next/main/binary-${name}/Packages.gz`, gzipSync(index));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    source = { ...source, mirror: `http://127.0.0.1:${(server.address() as AddressInfo).port}/debian` };
  });
  afterEach(() => {
    server.close().closeAllConnections();
    rmSync(root, { recursive: true });
  });

  it('runs with its own loader, lists its packages, and replaces an earlier bundle', async () => {
    expect(await makeBundle(folder, source)).toBe('4.2-1');
    writeFileSync(join(folder, 'x86_64/lib/outdated.so'), '');
    await makeBundle(folder, source);
    expect(readdirSync(join(folder, 'x86_64/lib'))).toEqual(['criu', 'libc.so.6', 'loader']);
    expect(execFileSync(join(folder, machine(), 'criu'), ['--version'], { encoding: 'utf8' })).toMatch(/^true /);
    const listed = readFileSync(join(folder, 'packages.txt'), 'utf8').match(/(?<=^[0-9a-f]{64} {2}pool\/)\w+/gm);
    expect(listed).toEqual(['criu', 'libfirst', 'libc6', 'criu', 'libfirst', 'libc6']);
  });

  it('stays as it is if a download is damaged or missing', async () => {
    await makeBundle(folder, source);
    files.set('pool/libc6.deb', Buffer.from('damaged'));
    await expect(makeBundle(folder, source)).rejects.toThrow('pool/libc6.deb does not have the checksum');
    await expect(makeBundle(folder, { ...source, suite: 'typo' })).rejects.toThrow(/typo.*\(status 404\)/);
    files.set('dists/next/main/binary-amd64/Packages.gz', gzipSync(''));
    await expect(makeBundle(folder, source)).rejects.toThrow("Debian's next has no CRIU for amd64.");
    expect(isBundle(folder)).toBe(true);
  });

  it('goes into an empty folder, but not into one with other files', async () => {
    await expect(makeBundle(root, source)).rejects.toThrow('exists, and is not a bundle of CRIU');
    mkdirSync(folder, { recursive: true });
    await makeBundle(folder, source);
    expect(isBundle(folder)).toBe(true);
  });
});
