/**
 * Builds the repository of `--git`. It copies no file of the user's `.git`, so it has neither their settings nor hooks. It has
 * the current commit and its trees, which the commit's ID depends on, and contents only for the files that are sent.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { hasPrivateContent, MAX_KEY_BYTES } from '@synkti/core/text/credentials';
import { showBytes } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { askGit, runGit } from '../git.ts';
import { Correctable } from './correction.ts';
import { containsHome, type Project } from './project.ts';

export interface Repository {
  readonly commit: string;
  /** The contents of the files, by their paths in `.git`. */
  readonly files: Readonly<Record<string, string | Buffer>>;
}

/** A line of a tree or of the index. */
interface GitEntry {
  readonly mode: string;
  readonly id: string;
  readonly path: string;
}

const TREE_MODE = '040000';

class Git {
  readonly #options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv };

  constructor(cwd: string, env: NodeJS.ProcessEnv = process.env) {
    this.#options = { cwd, env };
  }

  /** Runs a command of Git, and returns its output. @throws UserError */
  run(command: string, input: string | Buffer = ''): Buffer {
    const maxBuffer = BOUNDS.workdirBytes;
    const { cwd, env } = this.#options;
    const { status, stdout, stderr, error } = runGit(cwd, command, { env, input, maxBuffer });
    if (status === 0) return stdout;
    const reasons: Readonly<Record<string, string>> = {
      ENOENT: 'Git is not installed',
      ENOBUFS: `the committed files exceed ${showBytes(maxBuffer)}. Send the large ones with --data`,
    };
    const reason =
      reasons[(error as NodeJS.ErrnoException | undefined)?.code ?? ''] ??
      String(stderr)
        .replace(/^fatal: /, '')
        .trim();
    throw new UserError(`Cannot use --git in ${this.#options.cwd}: ${reason}`);
  }

  /** Runs a command, and splits its output into items that each end with the separator. */
  list(command: string, separator = '\n', input = ''): string[] {
    return String(this.run(command, input)).split(separator).slice(0, -1);
  }

  /** Returns the trimmed output of a command, or an empty string if there is no answer. */
  ask(command: string): string {
    return askGit(this.#options.cwd, command)?.trim() ?? '';
  }

  /** Runs a command that lists a tree or the index with `-z`, and parses its entries. */
  entries(command: string): GitEntry[] {
    return this.list(command, '\0').flatMap((line) => {
      // During a merge, stage 2 has the user's own side.
      const [, mode = '', id = '', path] = /^(\d+) (?:[a-z]{4,6} )?(\w+)(?: [02])?\t(.*)$/s.exec(line) ?? [];
      return path === undefined ? [] : { mode, id, path };
    });
  }
}

const joinTerminated = (texts: Iterable<string>, end = '\n'): string => [...texts].map((text) => text + end).join('');

/**
 * Returns the files of a shallow repository at the project's current commit.
 * @param dataPaths the places of local data, whose files are too large to send twice.
 * @throws UserError
 */
export function buildRepository(project: Project, dataPaths: readonly string[]): Repository {
  const git = new Git(project.root);
  const top = realpathSync(git.list('rev-parse --show-toplevel')[0] ?? '');
  if (top !== project.root) {
    const text = `--git needs the root of the repository, which is ${top}.`;
    throw containsHome(top)
      ? new UserError(`${text} Your home folder is never sent, so leave out --git.`)
      : new Correctable({ text, remedy: 'send-repository-root', changes: { project: top } });
  }
  const [commit, branch] = [git.ask('rev-parse --quiet --verify HEAD'), git.ask('symbolic-ref --quiet HEAD')];
  if (commit === '') throw new UserError('--git needs a commit, but the repository has none. Commit your files first.');
  const [tree, staged] = [git.entries('ls-tree -r -t -z HEAD'), git.entries('ls-files --stage -z')];
  const committed = tree.filter(({ mode }) => mode !== TREE_MODE);
  const all = [...committed, ...staged];
  const isSent = ({ mode, path }: GitEntry): boolean =>
    mode.startsWith('100') && project.has(path) && !dataPaths.some((one) => isAtOrBelow(path, one));
  const secret = findCommittedSecrets(git, project, all.filter(isSent));
  const omitted = new Set([...pathsOf(all.filter((one) => !isSent(one))), ...secret, ...findFilteredPaths(git, all)]);
  const hasContent = ({ path }: GitEntry): boolean => !omitted.has(path);
  const tags = git.list('for-each-ref --points-at HEAD --format=%(objectname)%20%(refname) refs/tags');
  const objects = [
    commit,
    git.ask('rev-parse HEAD^{tree}'),
    ...tags.map((line) => line.replace(/ .*/, '')),
    ...[...tree.filter(({ mode }) => mode === TREE_MODE), ...all.filter(hasContent)].map(({ id }) => id),
  ];
  const pack = git.run('pack-objects --stdout --quiet --window=0 --no-reuse-delta', joinTerminated(new Set(objects)));
  const hidden = committed.filter((one) => !hasContent(one));
  const format = commit.length > 40 ? 'sha256' : 'sha1';
  const files = {
    ...storeObjects(pack, format, staged.filter(hasContent), hidden),
    HEAD: `${branch === '' ? commit : `ref: ${branch}`}\n`,
    // Git needs the folder `refs` even without a branch.
    [branch || 'refs/.keep']: `${commit}\n`,
    // Dulwich, which DVC uses, cannot read an empty file.
    ...(tags.length > 0 && { 'packed-refs': joinTerminated(tags) }),
    shallow: `${commit}\n`,
    config: gitConfig(git, format),
    'info/exclude': '.synkti-*\n',
  };
  return { commit, files };
}

const pathsOf = (entries: readonly GitEntry[]): string[] => [...new Set(entries.map(({ path }) => path))];

/**
 * Returns the paths whose content in Git has credentials. A user can have removed a key from a file since the commit. A
 * version that is sent anyway needs no check.
 */
function findCommittedSecrets(git: Git, { root }: Project, entries: readonly GitEntry[]): string[] {
  const sizes = git
    .list('cat-file --batch-check=%(objectsize)', '\n', joinTerminated(entries.map(({ id }) => id)))
    .map(Number);
  const small = entries
    .map((entry, at) => ({ ...entry, bytes: sizes[at] ?? 0 }))
    .filter(({ bytes }) => bytes <= MAX_KEY_BYTES);
  const contents = git.run('cat-file --batch', joinTerminated(small.map(({ id }) => id)));
  let end = -1;
  return pathsOf(
    small.filter(({ path, bytes }) => {
      end = contents.indexOf('\n', end + 1) + 1 + bytes;
      const content = contents.subarray(end - bytes, end);
      return hasPrivateContent(path, content.toString('latin1')) && !content.equals(readFileSync(join(root, path)));
    }),
  );
}

/**
 * Returns the paths that have the attribute `filter`. A node lacks filters such as that of Git LFS, so it would take
 * their files for changed.
 */
function findFilteredPaths(git: Git, entries: readonly GitEntry[]): string[] {
  const paths = pathsOf(entries);
  const answers = git.list('check-attr --stdin -z filter', '\0', joinTerminated(paths, '\0'));
  return paths.filter((_, at) => !/^(unspecified|unset)$/.test(answers[3 * at + 2] ?? ''));
}

/**
 * Lets Git index a pack in a temporary repository, and returns the resulting index and pack files by their paths in
 * `.git`.
 * @param hidden the entries without contents, which Git must never compare with the folder
 */
function storeObjects(
  pack: Buffer,
  format: string,
  shown: readonly GitEntry[],
  hidden: readonly GitEntry[],
): Record<string, Buffer> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-git-'));
  try {
    // The user's variables and settings could lead Git to their own index, or to a format that other tools cannot read.
    const git = new Git(folder, { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: '1', GIT_DEFAULT_HASH: format });
    git.run('init --quiet --template=');
    git.run('index-pack --stdin', pack);
    git.run(
      'update-index -z --index-info',
      joinTerminated(
        [...hidden, ...shown].map(({ mode, id, path }) => `${mode} ${id}\t${path}`),
        '\0',
      ),
    );
    // A staged file takes the place of a committed folder with its name.
    const listed = new Set(git.list('ls-files -z', '\0'));
    git.run(
      'update-index -z --skip-worktree --stdin',
      joinTerminated(
        pathsOf(hidden).filter((path) => listed.has(path)),
        '\0',
      ),
    );
    const stored = (path: string): string => join(folder, '.git', path);
    const paths = ['index', ...readdirSync(stored('objects/pack')).map((name) => `objects/pack/${name}`)];
    return Object.fromEntries(
      paths.filter((path) => existsSync(stored(path))).map((path) => [path, readFileSync(stored(path))]),
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Returns the text of `.git/config`. It has the address of the origin, which trackers such as MLflow record, but
 * without a user name or a query, because those can be a token.
 */
function gitConfig(git: Git, format: string): string {
  const origin = git
    .ask('config remote.origin.url')
    .replace(/(?<=:\/\/)(?!git@[^@]*$).*@/, '')
    .replace(/[?#].*/, '');
  const lineEnds = git.ask('config core.autocrlf');
  return joinTerminated([
    // A node makes each file executable.
    `[core]\nrepositoryformatversion = ${format === 'sha1' ? 0 : 1}\nbare = false\nfilemode = false`,
    ...(/^(true|input)$/.test(lineEnds) ? [`autocrlf = ${lineEnds}`] : []),
    ...(format === 'sha1' ? [] : [`[extensions]\nobjectformat = ${format}`]),
    ...(/^(https?:\/\/|(ssh:\/\/)?git@)[\w./:~-]+$/.test(origin) ? [`[remote "origin"]\nurl = ${origin}`] : []),
  ]);
}
