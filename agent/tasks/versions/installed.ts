/**
 * Lists the versions in a virtual environment or a conda environment, without running anything in it. A task's user has
 * written these folders, so nothing here follows a link.
 */
import { readdir } from 'node:fs/promises';
import { CONDA_PREFIX, type Versions } from '@synkti/core/tasks/versions/versions';
import { OpenFolder, readRegularFile } from '../files/open-folder.ts';

type PackageVersion = readonly [name: string, version: string];

const MAX_FILE_BYTES = 16_384;
const MAX_PACKAGES = 10_000;

/**
 * Returns the versions of Python and of the packages in an environment, by name. It is empty if there is no
 * environment.
 */
export async function listInstalled(prefix: string): Promise<Versions> {
  const entries = await inFolder(prefix, async (root) => [
    ...(await pythonVersion(root)),
    ...(await inFolder(root.entryPath('conda-meta'), condaPackages)),
    ...(await inFolder(root.entryPath('lib'), pythonPackages)),
  ]);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, MAX_PACKAGES));
}

async function inFolder(
  path: string | Buffer,
  list: (folder: OpenFolder) => Promise<PackageVersion[]>,
): Promise<PackageVersion[]> {
  let folder: OpenFolder;
  try {
    folder = new OpenFolder(path);
  } catch {
    return [];
  }
  return list(folder).finally(() => folder.close());
}

const readText = (folder: OpenFolder, name: string): Promise<string> =>
  readRegularFile(String(folder.entryPath(name)), MAX_FILE_BYTES).then(String, () => '');

async function pythonVersion(root: OpenFolder): Promise<PackageVersion[]> {
  const [, version] = /^version(?:_info)? *= *(\d+\.\d+\.\d+)/m.exec(await readText(root, 'pyvenv.cfg')) ?? [];
  return version === undefined ? [] : [['python', version]];
}

/**
 * Lists the packages in `conda-meta`. conda names each file NAME-VERSION-BUILD.json, and only a name can contain
 * hyphens.
 */
const condaPackages = async (folder: OpenFolder): Promise<PackageVersion[]> =>
  (await readdir(folder.path)).flatMap((file): PackageVersion[] => {
    const [, name, version, build] = /^([\w.-]+)-([\w.!+]+)-([\w.+]+)\.json$/.exec(file) ?? [];
    return name === undefined ? [] : [[`${CONDA_PREFIX}${name}`, `${version}=${build}`]];
  });

async function pythonPackages(lib: OpenFolder): Promise<PackageVersion[]> {
  const entries: PackageVersion[] = [];
  for (const name of (await readdir(lib.path)).filter((one) => /^(python|pypy)\d/.test(one))) {
    const listed = await inFolder(lib.entryPath(name), (python) =>
      inFolder(python.entryPath('site-packages'), pythonDistributions),
    );
    entries.push(...listed);
  }
  return entries;
}

/**
 * Lists the packages in `site-packages`. An installer names each folder NAME-VERSION.dist-info, and notes the commit of
 * a package from Git in it (PEP 610).
 */
async function pythonDistributions(sitePackages: OpenFolder): Promise<PackageVersion[]> {
  const entries: PackageVersion[] = [];
  for (const entry of await readdir(sitePackages.path)) {
    const [, written, version = ''] = /^([\w.-]+?)-(\d[\w.!+]*?)(?:\.dist|(?:-py[\d.]+)?\.egg)-info$/.exec(entry) ?? [];
    if (written === undefined) continue;
    const name = written.replace(/[-_.]+/g, '-').toLowerCase();
    const [fromGit] = await inFolder(sitePackages.entryPath(entry), async (info) => {
      const url = gitUrl(await readText(info, 'direct_url.json'));
      return url === null ? [] : [[name, url]];
    });
    entries.push(fromGit ?? [name, version]);
  }
  return entries;
}

/** Returns the URL with its commit, and without a login or a query, either of which can be a secret. */
function gitUrl(directUrl: string): string | null {
  try {
    const { url, vcs_info: vcs, subdirectory } = JSON.parse(directUrl);
    if (vcs.vcs !== 'git' || !/^[\da-f]{40,64}$/.test(vcs.commit_id)) return null;
    const plain = String(url).replace(/(?<=:\/\/)(?!git@)[^/]*@|[?#].*/g, '');
    return `git+${plain}@${vcs.commit_id}${subdirectory ? `#subdirectory=${subdirectory}` : ''}`.slice(0, 300);
  } catch {
    // Most packages come from an index, and have no such file.
    return null;
  }
}
