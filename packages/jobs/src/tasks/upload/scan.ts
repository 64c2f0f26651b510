/** The result of scanning a working folder: each entry with the reason why it is sent or left out. */
import type { SnakemakeRecord } from './snakemake.ts';

/** The verdict that follows from each reason. */
const VERDICTS = {
  ordinary: 'sent',
  /** A rule of Git ignores it, but Git tracks it. */
  tracked: 'sent',
  /** `.synktiignore` includes it, in an ignored folder that has tracked files. */
  included: 'sent',
  /** It belongs to a virtual environment that the task uses. */
  'used-environment': 'sent',
  /** It is one of Snakemake's records. */
  record: 'sent',
  /** The node creates this link to a folder of the project. */
  'folder-link': 'sent',
  /** The user's own rule excludes it, so they need not be told. */
  excluded: 'left out',
  'git-rule': 'left out',
  /** The user's global rules of Git, or `.git/info/exclude`, ignore it. */
  personal: 'left out',
  /** Git ignores this folder, which is empty, or whose contents `.synktiignore` excludes. */
  'ignored-empty': 'left out',
  /** It is a virtual environment, whose programs work only where they were created. */
  environment: 'left out',
  /** The task uses this virtual environment, but a rule excludes it. */
  'excluded-environment': 'left out',
  /** It links to something that is not sent. */
  link: 'left out',
  'git-link': 'left out',
  /** It is the `.git` of a submodule or of another repository inside the folder. */
  repository: 'left out',
  credentials: 'left out',
  /** A run on this machine has saved it in the checkpoint folder. */
  checkpoint: 'left out',
  /** The task gets it as data. */
  data: 'left out',
  /** The archive would be too large with it. */
  'no-room': 'left out',
} as const;

export type ScanReason = keyof typeof VERDICTS;

export interface ScanEntry {
  /** Relative to the folder, with `/` separators. */
  readonly path: string;
  readonly source: string;
  /** A link to a file of the folder counts as a file, because the archive has a copy in its place. */
  readonly kind: 'file' | 'folder' | 'link';
  readonly bytes: number;
  readonly reason: ScanReason;
  /** For a link that stays inside the folder, the path to which it finally leads. */
  readonly target?: string;
  readonly isEnvironment?: boolean;
  /** True if a rule excludes it only because matching ignores case. */
  readonly isOtherCase?: boolean;
  /** True if a line with `!` in a `.synktiignore` matches it. */
  readonly isIncluded?: boolean;
}

export const isSent = ({ reason }: Pick<ScanEntry, 'reason'>): boolean => VERDICTS[reason] === 'sent';

/** Returns the path as messages show it, with a slash after a folder. */
export const shownPath = ({ path, kind }: ScanEntry): string => (kind === 'folder' ? `${path}/` : path);

export class Scan {
  /** The folder's path without links. */
  readonly root: string;
  /** Each folder comes before its entries. Those of a folder that is left out are not listed. */
  readonly entries: readonly ScanEntry[];
  /** Snakemake's records about the files. Only a workflow gets them. */
  readonly records: readonly (ScanEntry & SnakemakeRecord)[];
  /** The files that are sent. */
  readonly files: readonly ScanEntry[];
  /** The paths of the folders that no rule excludes. */
  readonly folders: readonly string[];
  /** The paths of all virtual environments. */
  readonly environments: readonly string[];

  constructor(root: string, entries: readonly ScanEntry[], records: Scan['records'] = []) {
    this.root = root;
    this.entries = entries;
    this.records = records;
    this.files = entries.filter((entry) => entry.kind === 'file' && isSent(entry));
    this.folders = entries.flatMap((entry) => (entry.kind === 'folder' && isSent(entry) ? entry.path : []));
    this.environments = entries.flatMap(({ path, isEnvironment }) => (isEnvironment ? path : []));
  }

  withReason(...reasons: readonly ScanReason[]): ScanEntry[] {
    return this.entries.filter(({ reason }) => reasons.includes(reason));
  }

  /** Returns a scan in which each entry has the reason that `judge` gives it, or else its old one. */
  revised(judge: (entry: ScanEntry) => ScanReason | undefined): Scan {
    const revise = <T extends ScanEntry>(entry: T): T => ({ ...entry, reason: judge(entry) ?? entry.reason });
    return new Scan(this.root, this.entries.map(revise), this.records.map(revise));
  }
}
