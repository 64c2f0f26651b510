/** `synkti init`: finds all obstacles before it writes the first file, and then says what to do next. */
import { appendFileSync, existsSync, lstatSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { openSession } from '@synkti/client';
import { readText, withNpx, wrap } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { writeOut } from '../terminal.ts';
import { type App, type AppFile, type AppKind, appOf } from './apps.ts';
import { ownPackage, packInto } from './own-package.ts';
import {
  dependsOn,
  manifestText,
  missingIgnores,
  parseManifest,
  requireRecent,
  scriptPrefix,
  withAdditions,
} from './project.ts';

/** The scripts use the project's own package manager, because npm would damage a project of another one. */
const INSTALL_BY_LOCK_FILE: Readonly<Record<string, string>> = {
  'pnpm-lock.yaml': 'pnpm install',
  'yarn.lock': 'yarn install',
  'bun.lock': 'bun install',
  'bun.lockb': 'bun install',
};
const NPM_INSTALL = 'npm install --no-audit --no-fund';

type Change = readonly [path: string, what: string];

/** @throws UserError */
export async function initialize(
  kind: AppKind,
  folder: string,
  json: boolean,
  own = ownPackage(),
  app = appOf(kind, folder, own.root),
): Promise<void> {
  const at = (path: string): string => join(folder, path);
  const textOf = (path: string): string | null => (existsSync(at(path)) ? readText(at(path), 'the file') : null);
  const files = missingFiles(app, folder, kind);
  const former = textOf('package.json');
  const manifest = parseManifest(former);
  requireRecent(manifest, own.peers);
  const install = Object.entries(INSTALL_BY_LOCK_FILE).find(([name]) => existsSync(at(name)))?.[1] ?? NPM_INSTALL;
  const commands = Object.entries(app.scripts).map(([name, command]) => [name, `${install} && ${command}`]);
  const prefix = scriptPrefix(manifest, Object.fromEntries(commands));
  const scripts = Object.fromEntries(commands.map(([name, command]) => [prefix + name, command]));
  const updated = withAdditions(manifest, scripts, { ...own.companions, synkti: `file:${own.packedName}` });
  const ignores = missingIgnores(textOf('.gitignore') ?? '');

  const changes: Change[] = files.map(({ path, purpose }) => [path, purpose]);
  if (!dependsOn(manifest, 'synkti') && !existsSync(at(own.packedName))) {
    packInto(folder, own);
    changes.push([own.packedName, 'a copy of Synkti, which is not on npm']);
  }
  try {
    for (const { path, text } of files) {
      mkdirSync(dirname(at(path)), { recursive: true });
      writeFileSync(at(path), text, { flag: 'wx' });
    }
    if (JSON.stringify(updated) !== JSON.stringify(manifest)) {
      writeFileSync(at('package.json'), manifestText(updated, former ?? ''));
      changes.push(['package.json', 'added the scripts below, and the packages that they need']);
    }
    if (ignores !== '') {
      appendFileSync(at('.gitignore'), ignores);
      changes.push(['.gitignore', `added ${ignores.trim().split(/\s+/).join(' and ')}`]);
    }
  } catch (error) {
    throw new UserError(`Cannot write the app: ${messageOf(error)}.\nFix that, and run this command again.`);
  }
  const result = { format: 1, cluster: app.cluster, files: changes.map(([path]) => path), scripts };
  writeOut(json ? `${JSON.stringify(result, null, 2)}\n` : summary(app, changes, prefix, await placeText(app)));
}

/** Returns the files that the folder lacks. @throws UserError if it has something else in the place of one */
function missingFiles({ files, cluster, deployedIn }: App, folder: string, kind: AppKind): AppFile[] {
  const exists = (path: string): boolean => lstatSync(join(folder, path), { throwIfNoEntry: false }) !== undefined;
  const statOf = (path: string) => statSync(join(folder, path), { throwIfNoEntry: false });
  const isSame = ({ path, text }: AppFile): boolean =>
    statOf(path)?.isFile() === true && readText(join(folder, path), 'the file').replaceAll('\r\n', '\n') === text;
  const obstacles = files.flatMap((file) => {
    const parent = dirname(file.path);
    if (exists(parent) && statOf(parent)?.isDirectory() !== true) return [parent];
    return exists(file.path) && !isSame(file) ? [file.path] : [];
  });
  if (obstacles.length === 0) return files.filter(({ path }) => !exists(path));
  const problem = `Nothing was written, because this folder already has a different ${new Intl.ListFormat('en').format(obstacles)}.`;
  // Outside the project, npx would look for Synkti on npm.
  const advice = `Use a subfolder${deployedIn ? '' : ', whose name becomes the name of the cluster'}:
  mkdir NAME && cd NAME
  synkti init ${kind === 'gpu-tasks' ? 'tasks --gpu' : kind}${deployedIn ? ` --from ${cluster}` : ''}`;
  throw new UserError([...wrap(problem, 72), withNpx(advice)].join('\n'));
}

/** The app names no Region, so that the CDK and the commands of Synkti always choose the same one. */
async function regionText({ cluster }: App): Promise<string> {
  try {
    // With the endpoint of a rehearsal, a session would fall back to the emulator's Region.
    const { region, regionNote, close } = await openSession({}, { ...process.env, AWS_ENDPOINT_URL: '' });
    close();
    if (regionNote) return `The cluster "${cluster}" needs one Region. ${regionNote}`;
    return `The cluster "${cluster}" will run in ${region}, the Region of your AWS settings.`;
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    return `A rehearsal needs no AWS account. Before you deploy the cluster "${cluster}", choose its Region and your credentials: run aws configure, or set AWS_PROFILE or AWS_REGION.`;
  }
}

const SAME_NAME = 'A deployment replaces any app of the same name in that Region. To rename this app, edit app.ts.';

const placeText = async (app: App): Promise<string> =>
  app.deployedIn === undefined
    ? `${await regionText(app)} ${SAME_NAME}`
    : `This is the app of the cluster "${app.cluster}" in ${app.deployedIn}. If these are not your defaults, set AWS_PROFILE and AWS_REGION. Deploying the app replaces nothing. After that, the app manages the cluster, so up and down no longer work on it.`;

function summary({ firstUse, variables = [] }: App, changes: readonly Change[], prefix: string, place: string): string {
  const step = (command: string, comment?: string): string =>
    `  ${comment === undefined ? command : `${command.padEnd(prefix.length + 19)} # ${comment}`}`;
  const script = (name: string, comment: string): string =>
    step([...(name === 'rehearse' ? [] : variables), `npm run ${prefix}${name}`].join(' '), comment);
  return [
    changes.length === 0 ? 'This folder already has the app. Nothing was changed.' : 'Wrote an app that you can edit:',
    ...changes.map(([path, what]) => `  ${path.padEnd(18)} ${what}`),
    '',
    ...wrap(place, 80),
    ...(prefix === '' ? [] : [`The names of the scripts start with "${prefix}", because package.json has others.`]),
    '',
    'Next, run:',
    script('rehearse', 'interrupts the sample on this machine'),
    script('deploy', 'checks your AWS account, and deploys'),
    step(...firstUse),
    script('destroy', 'deletes the cluster'),
    '',
  ].join('\n');
}
