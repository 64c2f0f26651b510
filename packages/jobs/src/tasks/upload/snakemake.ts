/**
 * What Snakemake needs from a working folder to give the result of a plain run.
 *
 * Snakemake takes an existing output for a finished one, unless its records in `.snakemake` say that the output is
 * incomplete, or was made with other code or `params`. Git usually ignores the records, but not always all outputs. An
 * output that arrived without its record would be used, however stale it is.
 *
 * This file assumes the layout of Snakemake 9 (its persistence/file.py and db.py). `metadata/` and `incomplete/` have a
 * file for each output, named by the output's path in Base64. `backups/` has the former versions of update() outputs.
 * With another backend, all records are in `metadata.db`.
 */
import { lstatSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { MIB } from '@synkti/core/units';

export const RECORDS_FOLDER = '.snakemake';

interface LocalFile {
  /** This is relative to the working folder, with `/` separators. */
  readonly path: string;
  readonly source: string;
  readonly bytes: number;
}

export interface SnakemakeRecord extends LocalFile {
  /** The output that the record describes, relative to the working folder. It is null for a database or a backup. */
  readonly output: string | null;
}

const RECORDS = ['backups', 'incomplete', 'metadata', 'metadata.db', 'metadata.db-wal'];
const SNAKEFILE = /(^|\/)snakefile$|\.smk$/i;
/** The files from which a workflow usually takes its code, its `params`, and its samples. */
const WORKFLOW_FILE = /(^|\/)snakefile$|\.(smk|ya?ml|json|tsv|csv)$/i;

/** Guesses whether a task runs Snakemake, from whether one of its texts mentions that or `resume.py`. */
export const mentionsSnakemake = (texts: readonly string[]): boolean =>
  texts.some((text) => /snakemake|resume\.py/.test(text));

/**
 * Returns the records of one workflow, or none if they describe no file that is sent. The records of other outputs
 * count too, because a change of a temp() file's rule repeats the jobs that have read it.
 * @param folder the path of a `.snakemake` folder, relative to `root`
 */
export function recordsIn(root: string, folder: string, sent: readonly LocalFile[]): SnakemakeRecord[] {
  const records = RECORDS.flatMap((name) =>
    filesAt(root, `${folder}/${name}`).map((file) => ({ ...file, output: outputOfRecord(folder, file.path) })),
  );
  const paths = withFolders(sent);
  const isNeeded = records.some(({ path, output }) => (output === null ? path.endsWith('.db') : paths.has(output)));
  return isNeeded ? records : [];
}

/**
 * Lists the files at or below a path, and follows no link. It skips records that the user cannot read, because they are
 * of no use to a plain run either.
 */
function filesAt(root: string, path: string): LocalFile[] {
  const source = join(root, path);
  try {
    const stats = lstatSync(source);
    if (!stats.isDirectory()) return stats.isFile() ? [{ path, source, bytes: stats.size }] : [];
    return readdirSync(source)
      .sort()
      .flatMap((name) => filesAt(root, `${path}/${name}`));
  } catch {
    return [];
  }
}

/** Decodes the path of the output that a record describes. Returns null for a database or a backup. */
function outputOfRecord(folder: string, record: string): string | null {
  const [kind, ...parts] = record.slice(folder.length + 1).split('/');
  if (kind !== 'metadata' && kind !== 'incomplete') return null;
  // Snakemake splits a long name into folders that start with @.
  const name = Buffer.from(parts.join('').replaceAll('@', ''), 'base64url').toString();
  // An absolute path belongs to this machine, so it must equal no path of the folder.
  return posix.isAbsolute(name) ? name : posix.join(folder, '..', name).replace(/\/$/, '');
}

/** Returns the paths of the files, and those of the folders above them, which can be directory() outputs. */
export function withFolders(files: readonly Pick<LocalFile, 'path'>[]): Set<string> {
  const paths = new Set<string>();
  for (const { path } of files) {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) paths.add(path.slice(0, end));
  }
  return paths;
}

/**
 * Returns the end of a sentence if an output is sent without its record, and is incomplete or older than the workflow's
 * definition. Otherwise, it returns null.
 */
export function findStaleOutput(records: readonly SnakemakeRecord[], sent: readonly LocalFile[]): string | null {
  const paths = withFolders(sent);
  const lacking = records.filter(({ path, output }) => !paths.has(path) && output !== null && paths.has(output));
  if (lacking.length === 0) return null;
  const timeOf = ({ source }: LocalFile): number => statSync(source).mtimeMs;
  const outputs = new Set(records.map(({ output }) => output));
  const [edited] = sent
    .filter(({ path }) => WORKFLOW_FILE.test(path) && !outputs.has(path))
    .map((file) => ({ path: file.path, timeMs: timeOf(file) }))
    .sort((a, b) => b.timeMs - a.timeMs);
  const incomplete = lacking.find(({ path }) => path.includes(`${RECORDS_FOLDER}/incomplete/`));
  const stale = incomplete ?? lacking.find((record) => timeOf(record) < (edited?.timeMs ?? 0));
  if (stale === undefined) return null;
  const cause = incomplete === undefined ? `${edited?.path} has changed since` : 'its job did not finish';
  return `Snakemake would use ${stale.output} although ${cause}, because its records in ${RECORDS_FOLDER} would not be sent. To compute it again, add the line "/${stale.output}" to .synktiignore. To send the records, exclude large files there instead of ${RECORDS_FOLDER}`;
}

/**
 * Returns the end of a sentence if Snakemake would skip a rule whose output is the task's output folder, and otherwise
 * null. A task starts with that folder, although it is empty, so Snakemake finds nothing to do. resume.py has no such
 * problem.
 */
export function findSkippedRule(command: string, output: string, sent: readonly LocalFile[]): string | null {
  const isDirect = /^((ba)?sh -\w*c )?(exec )?(\S*python[\d.]* -m |\S*\/)?snakemake(\s|$)/.test(command);
  const isForced = /\s(-[a-zA-Z]*[fFR]\b|--force|--delete-all-output|-d\b|--directory)/.test(command);
  if (!isDirect || isForced) return null;
  const existing = withFolders(sent);
  const created = [...withFolders([{ path: output }])].filter((path) => path !== '.' && !existing.has(path));
  for (const { path, source, bytes } of sent) {
    if (!SNAKEFILE.test(path) || bytes > MIB) continue;
    const declared = readFileSync(source, 'utf8').matchAll(/^[^#\n]*?\bdirectory\(\s*["'](?:\.\/)?([^"']+?)\/?["']/gm);
    const folder = [...declared].find(([, name = '']) => created.includes(name))?.[1];
    if (folder === undefined) continue;
    return `Snakemake would skip the rule with directory("${folder}") in ${path}, because a task starts with its output folder. Copy resume.py from the folder that "synkti snakemake-profile" prints, and run "python3 resume.py" instead of "snakemake"`;
  }
  return null;
}
