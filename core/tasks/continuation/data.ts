/** Gives local data the rule of the workdir (edits.ts): only a file with other content is edited, and it is the newest. */
import { type WallMs, wallMs } from '../../time.ts';
import type { ListedFile, LocalListing } from '../queue/data/local-data.ts';
import type { TaskSpec } from '../queue/task.ts';

export interface PlacedFile {
  readonly checksum: string;
  readonly rank: 0;
  readonly isExecutable: boolean;
  /** It is true if the working folder has a link to the file. */
  readonly isLink: boolean;
  /** The position of its folder in `data`. */
  readonly entry: number;
  readonly file: ListedFile;
}

/** The files of local data by the paths at which the program finds them. Two folders can have the same name. */
export type PlacedData = ReadonlyMap<string, PlacedFile>;

/** A program finds each file here, also one that has a link. */
const numberedPath = ({ entry, file }: PlacedFile): string => `$SYNKTI_DATA_DIR/${entry}/${file.path}`;

/** @param listings the listing of each entry of `data` that is local */
export function placeData({ workdir }: TaskSpec, listings: readonly (LocalListing | null)[]): PlacedData {
  const links = new Map(workdir?.dataLinks?.map(({ path, target }) => [target, path]));
  const placed = new Map<string, PlacedFile>();
  for (const [entry, listing] of listings.entries()) {
    const folder = links.get(String(entry));
    for (const file of listing?.files ?? []) {
      const link = folder === undefined ? links.get(`${entry}/${file.path}`) : `${folder}/${file.path}`;
      const one = {
        checksum: file.pieces.join(),
        rank: 0,
        isExecutable: file.isExecutable === true,
        isLink: link !== undefined,
        entry,
        file,
      } as const;
      placed.set(link ?? numberedPath(one), one);
    }
  }
  return placed;
}

export const onlyLinks = (data: PlacedData): PlacedData => new Map([...data].filter(([, { isLink }]) => isLink));

/** The edited files keep their order as far as it fits into this time. With more, they would lie in the task's future. */
const EDIT_SPAN_MS = 200;

/**
 * Returns the data with the times that a continued task needs. If the sources disagree about a file, the later time
 * wins, because that can only repeat work.
 * @param sources the data of each source, of which there is at least one
 * @param editedMs a time after the last write of all sources
 * @param oldEntries the length of the sources' longest `data`. No old result can come from a position behind it.
 */
export function withContinuedTimes(
  data: PlacedData,
  sources: readonly PlacedData[],
  editedMs: number,
  oldEntries: number,
): PlacedFile[] {
  const numbered = sources.map((source) => new Map([...source.values()].map((one) => [numberedPath(one), one])));
  const files = [...data].map(([path, placed]) => {
    const old = sources.map((source) => source.get(path));
    if (placed.entry < oldEntries) old.push(...numbered.map((source) => source.get(numberedPath(placed))));
    const isSame = old.every((one) => one?.checksum === placed.checksum);
    return { placed, oldMs: isSame ? Math.max(...old.map((one) => one?.file.modifiedMs ?? 0)) : null };
  });
  const localTimes = new Set(files.flatMap(({ placed, oldMs }) => (oldMs === null ? [placed.file.modifiedMs] : [])));
  const ranks = new Map([...localTimes].sort((a, b) => a - b).map((ms, rank) => [ms, rank]));
  const stepMs = Math.min(1, EDIT_SPAN_MS / ranks.size);
  const newMs = (localMs: WallMs): number => editedMs + Math.floor((ranks.get(localMs) ?? 0) * stepMs);
  return files.map(({ placed, oldMs }) => ({
    ...placed,
    file: { ...placed.file, modifiedMs: wallMs(oldMs ?? newMs(placed.file.modifiedMs)) },
  }));
}
