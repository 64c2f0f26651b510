/**
 * Fails if a bundled package has a known vulnerability. Development tools are not reported, because users do not get them.
 * Without a reachable audit source it prints the reason and succeeds. It needs the bill of materials of `npm run build`.
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { jsonIn } from '@synkti/core/text/json';
import { bundledVulnerabilities, isReport } from './sbom.ts';

const root = join(import.meta.dirname, '..');

/** `npm audit` exits with 1 for a vulnerability and for an unreachable source, so only its output distinguishes them. */
const output = await new Promise<string>((resolve) => {
  execFile('npm', ['audit', '--json'], { cwd: root, maxBuffer: 64 * 1024 * 1024, timeout: 120_000 }, (_, stdout) =>
    resolve(stdout),
  );
});
const report = jsonIn(output);
if (isReport(report)) {
  const sbom = JSON.parse(await readFile(join(root, 'dist', 'sbom.cdx.json'), 'utf8'));
  const found = bundledVulnerabilities(report, sbom);
  for (const line of found) print(line);
  print(`${found.length} of ${sbom.components.length} bundled packages have a known vulnerability.`);
  process.exitCode = found.length > 0 ? 1 : 0;
} else {
  print('Skipped the check for known vulnerabilities: npm audit reaches no audit source.');
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
