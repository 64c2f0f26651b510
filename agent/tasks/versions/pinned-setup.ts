/**
 * Provides the cached folder of a setup with the versions that its submission has pinned. Only the installer of
 * `synkti run` can repeat an installation: see packages/node-scripts/run/pins.py.
 *
 * The first execution chooses the versions. It takes over an installation that is recent or still current, or else installs
 * the newest versions. Nodes that start together all do that, and the first to store its pins wins.
 */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { needsGpu } from '@synkti/core/sizes/gpus';
import { taskNeed } from '@synkti/core/tasks/need';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { type Pins, parsePins, pinSetOf, writeVersions } from '@synkti/core/tasks/versions/pins';
import { CONDA_PREFIX, compareVersions, type Versions } from '@synkti/core/tasks/versions/versions';
import { DAY_MS } from '@synkti/core/units';
import type { Fill, FillTarget } from '../inputs/folder-cache.ts';
import { INSTALLER_REPLY, type InstallerRequest, type SetupFill } from '../inputs/workdir.ts';
import { listInstalled } from './installed.ts';
import type { PinStore, PinTarget } from './pin-store.ts';

/** The cached folders of one setup, which differ in their versions. */
export interface SetupFolders {
  /** The name of the setup, with the digest of its files. */
  readonly source: string;
  readonly run: SetupFill;
  /** Returns the paths of the complete folders, and rarely that of another setup. */
  readonly list: () => Promise<readonly string[]>;
  readonly pathOf: (variant: string) => string;
  /** Returns the path of a folder, and fills it first if the node lacks it. The user sees the log if `isShown`. */
  readonly acquire: (variant: string, fill: Fill, isShown: boolean) => Promise<string>;
}

export interface ProvidedSetup {
  readonly target: PinTarget;
  readonly pins: Pins;
  readonly path: string;
  readonly versions: Versions;
}

/** Each folder describes its own installation in this file, in the format of pins. */
const INSTALLATION_FILE = 'installation.json';
/** A new submission takes over an installation of this age without asking the index for newer versions. */
const RECENT_MS = DAY_MS;
const FOR_GPU = ' for a GPU';

/**
 * Returns the cached folder of a setup with the submission's pinned versions, and installs them if the node lacks it.
 * If the submission has no pins yet, it chooses the versions and stores them in the bucket.
 * @param repeat repeats an installation of pinned versions after a failed download
 */
export async function providePinnedSetup(
  spec: TaskSpec,
  folders: SetupFolders,
  store: PinStore,
  signal: AbortSignal,
  repeat: (install: () => Promise<string>) => Promise<string>,
): Promise<ProvidedSetup> {
  // conda chooses other builds on a node with a GPU.
  const hardware = needsGpu(taskNeed(spec)) ? FOR_GPU : '';
  const target = { subject: 'packages', source: `pinned${hardware} ${folders.source}` } as const;
  // The day keeps an ID that is used again from finding the folder of its former owner.
  const ownFolder = `${pinSetOf(spec)} ${Math.floor(Date.now() / DAY_MS)}${hardware}`;
  const isContinued = spec.continues !== undefined;
  let ownPath: string | null = null;

  /** Runs the installer, and describes the result in the folder. */
  async function install(into: FillTarget, folder: string, pins: Pins | null): Promise<Pins> {
    const request: InstallerRequest =
      pins?.replay === undefined
        ? { action: isContinued ? 'refresh' : 'resolve' }
        : { action: 'repeat', pins: pins.replay };
    await folders.run(into, request);
    const replay = await readFile(join(into.folder, INSTALLER_REPLY), 'utf8').catch(() => null);
    const versions = await listInstalled(join(into.folder, 'python'));
    const installed = { versions, folder, resolvedMs: pins?.resolvedMs ?? Date.now(), ...(replay && { replay }) };
    await writeInstallation(into.folder, installed);
    return installed;
  }

  /** Installs the newest versions. A node that loses the race must correct its folder before any task can use it. */
  async function installNewest(into: FillTarget): Promise<void> {
    const own = await install(into, ownFolder, null);
    const first = await store.create(target, own, into.signal);
    if (first.folder === ownFolder && compareVersions(first.versions, own.versions).length > 0)
      await install(into, ownFolder, first);
  }

  /** Asks the installer whether it would still choose the same versions. After a failure, an installation explains it. */
  async function isCurrent({ replay = '', folder }: Pins): Promise<boolean> {
    const fill: Fill = (into) => folders.run(into, { action: 'check', pins: replay });
    return folders
      .acquire(`check of ${folder} for ${ownFolder}`, fill, false)
      .then((path) => readFile(join(path, INSTALLER_REPLY), 'utf8'))
      .then(
        (reply) => reply === replay,
        () => (signal.aborted ? Promise.reject(signal.reason) : false),
      );
  }

  async function choosePins(): Promise<Pins> {
    const warm = await findNewest(folders, hardware);
    if (warm !== null && !isContinued && Date.now() - warm.pins.resolvedMs < RECENT_MS) return warm.pins;
    const earlier = (await store.readPrevious(target, signal)) ?? warm?.pins;
    if (earlier?.replay !== undefined && (await isCurrent(earlier))) {
      const current = { ...earlier, resolvedMs: Date.now() };
      if (warm !== null && warm.pins.folder === earlier.folder)
        await writeInstallation(warm.path, { ...warm.pins, resolvedMs: current.resolvedMs }).catch(() => {});
      return current;
    }
    ownPath = await folders.acquire(ownFolder, installNewest, true);
    return readInstallation(ownPath);
  }

  async function chooseAndStorePins(): Promise<Pins> {
    const chosen = await choosePins();
    return (ownPath !== null && (await store.read(target, signal))) || store.create(target, chosen, signal);
  }

  const pins = (await store.read(target, signal)) ?? (await chooseAndStorePins());
  const { folder = ownFolder } = pins;
  const path =
    (folder === ownFolder ? ownPath : null) ??
    (await repeat(() => folders.acquire(folder, async (into) => void (await install(into, folder, pins)), true)));
  return { target, pins, path, versions: (await readInstallation(path)).versions };
}

/** Returns the installation of this node that was resolved last. */
async function findNewest(folders: SetupFolders, hardware: string): Promise<{ path: string; pins: Pins } | null> {
  const fits = ({ folder = '', versions, replay }: Pins): boolean =>
    replay !== undefined &&
    (folder.endsWith(FOR_GPU) === (hardware === FOR_GPU) ||
      !Object.keys(versions).some((name) => name.startsWith(CONDA_PREFIX)));
  let newest: { path: string; pins: Pins } | null = null;
  for (const path of await folders.list()) {
    // The folder of a check has no installation, and any folder can be evicted at this moment.
    const pins = await readInstallation(path).catch(() => null);
    if (pins === null || path !== folders.pathOf(pins.folder ?? '') || !fits(pins)) continue;
    if (newest === null || pins.resolvedMs > newest.pins.resolvedMs) newest = { path, pins };
  }
  return newest;
}

async function readInstallation(path: string): Promise<Pins> {
  const parsed = parsePins(await readFile(join(path, INSTALLATION_FILE), 'utf8'));
  if (parsed.ok) return parsed.value;
  throw new Error(parsed.error);
}

/**
 * Writes the description of a folder's installation. It replaces the file atomically, because other executions may be
 * reading it.
 */
async function writeInstallation(path: string, pins: Pins): Promise<void> {
  const draft = join(path, `${INSTALLATION_FILE}.${crypto.randomUUID()}`);
  await writeFile(draft, writeVersions(pins), { mode: 0o600 });
  await rename(draft, join(path, INSTALLATION_FILE));
}
