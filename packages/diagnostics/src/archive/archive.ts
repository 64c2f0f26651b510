/** The files of an archive, and the zip file that holds them. All texts pass through `masked` here. */
import { zip } from '@synkti/aws/zip';
import { masked } from './safe-fields.ts';

/** By path. A `.json` file has any value, a `.jsonl` file has a list, and other files have a text. */
export type ArchiveFiles = Readonly<Record<string, unknown>>;

const maskTexts = (_: string, value: unknown): unknown => (typeof value === 'string' ? masked(value) : value);

function textOf(path: string, value: unknown): string {
  if (path.endsWith('.json')) return `${JSON.stringify(value, maskTexts, 2)}\n`;
  return Array.isArray(value)
    ? value.map((line) => `${JSON.stringify(line, maskTexts)}\n`).join('')
    : masked(String(value));
}

export const zipArchive = (files: ArchiveFiles): Buffer =>
  zip(Object.entries(files).map(([path, value]) => ({ path, bytes: Buffer.from(textOf(path, value)), isData: true })));
