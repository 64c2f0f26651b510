/**
 * Knows which entries a checkpoint folder had at its last marker. A file that a task has replaced since then looks just
 * like one that it has created, but a snapshot may leave out only the second.
 */
import type { FolderScan } from '../files/scan.ts';

/** The first scan that ends after an event may have begun before it. */
const SCANS_UNTIL_COVERED = 2;

export class MarkedEntries {
  #lastScan: FolderScan | null = null;
  #lastScanBeforeMarker: FolderScan | null = null;
  #scanCount = 0;
  /** The paths that were seen outside scans, with the number of scans at that time. Markers can outpace scans. */
  readonly #seenBeforeMarker = new Map<string, number>();
  readonly #seenSinceMarker = new Map<string, number>();

  onSeen(path: string): void {
    this.#seenSinceMarker.set(path, this.#scanCount);
  }

  onScan(scan: FolderScan): void {
    this.#lastScan = scan;
    this.#scanCount += 1;
  }

  onMarker(): void {
    this.#lastScanBeforeMarker = this.#lastScan;
    for (const [path, scanCount] of this.#seenBeforeMarker) {
      if (this.#scanCount - scanCount >= SCANS_UNTIL_COVERED) this.#seenBeforeMarker.delete(path);
    }
    for (const [path, scanCount] of this.#seenSinceMarker) this.#seenBeforeMarker.set(path, scanCount);
    this.#seenSinceMarker.clear();
  }

  /** Returns true if the entry was seen around the time of the marker. Only a watch can show that it did not exist. */
  has(path: string): boolean {
    const scans = [this.#lastScanBeforeMarker, this.#lastScan];
    return this.#seenBeforeMarker.has(path) || scans.some((scan) => scan !== null && hasEntry(scan, path));
  }
}

export const hasEntry = ({ files, folders, symlinks }: FolderScan, path: string): boolean =>
  files.has(path) || folders.has(path) || symlinks.has(path);
