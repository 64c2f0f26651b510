/** Plans the packages of temporary projects. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { adviceText } from '../../src/run/correction.ts';
import { programSources } from '../../src/run/inputs/program-files.ts';
import { type PackageRequest, planPackages } from '../../src/run/packages.ts';
import { Project } from '../../src/run/project.ts';

export type Files = Readonly<Record<string, string | Buffer>>;

export function folderWith(files: Files): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'synkti-packages-')));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content, { mode: 0o755 });
  }
  return folder;
}

/** Returns the interpreter of an environment with these files of packages. It only answers where they are. */
export function environmentWith(packages: Files, others: Files = { 'pyvenv.cfg': '' }): string {
  const inner = Object.fromEntries(Object.entries(packages).map(([path, body]) => [`site-packages/${path}`, body]));
  const python = '#!/bin/sh\necho python 3.10; echo "$(dirname "$0")/../site-packages"';
  return join(folderWith({ ...inner, ...others, 'bin/python': python }), 'bin/python');
}

/** Its interpreter belongs to no environment, so that of the shell does not count. */
export const WANTED: PackageRequest = {
  active: false,
  extra: [],
  group: [],
  with: [],
  tools: [],
  script: 'a.py',
  requirements: undefined,
  hasSetup: false,
  interpreter: '/missing/bin/python',
  isFlags: true,
};

export const projectWith = (files: Files): Project => new Project(folderWith({ 'a.py': '', ...files }));

export async function planned(project: Files | Project, wanted: Partial<PackageRequest> = {}) {
  const [sent, request] = [project instanceof Project ? project : projectWith(project), { ...WANTED, ...wanted }];
  const packages = await planPackages(sent, request, programSources(sent, request));
  const notes = packages.advice.map((one) => adviceText(one, true)).join(' ');
  return { ...packages, steps: JSON.parse(packages.files['steps.json'] ?? '{}'), notes };
}
