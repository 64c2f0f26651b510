/** Images for tests with a real Docker engine. They contain only BusyBox, so that no registry is necessary. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BUSYBOX } from '@synkti/testing/programs';

const PROGRAMS = ['cat', 'head', 'httpd', 'kill', 'seq', 'sh', 'sleep', 'tail', 'touch', 'tr', 'wget'];

export const docker = (...args: readonly string[]): string => execFileSync('docker', args, { encoding: 'utf8' }).trim();

/** @param change instruction of a Dockerfile. Default: the image has no entry point */
export function buildImage(name: string, change = 'ENV PATH=/bin'): string {
  const root = mkdtempSync(join(tmpdir(), 'synkti-image-'));
  try {
    mkdirSync(join(root, 'bin'));
    copyFileSync(BUSYBOX ?? '', join(root, 'bin/busybox'));
    for (const program of PROGRAMS) symlinkSync('busybox', join(root, 'bin', program));
    writeFileSync(join(root, 'index.html'), 'ok\n');
    const input = execFileSync('tar', ['-C', root, '-c', '.'], { maxBuffer: 2 ** 26 });
    execFileSync('docker', ['import', '--change', change, '-', name], { input });
    return name;
  } finally {
    rmSync(root, { recursive: true });
  }
}
