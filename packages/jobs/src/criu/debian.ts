/** Reads Debian's package index, the archives of its packages, and the libraries that a program needs. Pure. */

export interface DebianPackage {
  readonly name: string;
  readonly version: string;
  /** The path of the package in the mirror. */
  readonly path: string;
  readonly sha256: string;
  /** The names of the packages that it depends on. Of several alternatives, it has the first. */
  readonly depends: readonly string[];
}

/** Returns a package and all libraries that it depends on, directly or not. It is empty if the index lacks the package. */
export function withLibraries(index: string, name: string): DebianPackage[] {
  const paragraphs = new Map(index.split('\n\n').map((text) => [/^Package: (.*)$/m.exec(text)?.[1], text]));
  const names = new Set([name]);
  const found: DebianPackage[] = [];
  // Iterating over a set also visits the names that are added on the way.
  for (const next of names) {
    const text = paragraphs.get(next);
    if (text === undefined) continue;
    const field = (key: string): string => new RegExp(`^${key}: (.*)$`, 'm').exec(text)?.[1] ?? '';
    const depends = `${field('Depends')},${field('Pre-Depends')}`
      .split(',')
      .flatMap((one) => /[a-z0-9][a-z0-9.+-]+/.exec(one) ?? []);
    found.push({ name: next, version: field('Version'), path: field('Filename'), sha256: field('SHA256'), depends });
    for (const dependency of depends) if (/^z?lib/.test(dependency)) names.add(dependency);
  }
  return found;
}

const AR_MAGIC_BYTES = 8;
const AR_HEADER_BYTES = 60;

/** Returns the member `data.tar.*` of a package, which has the format of ar(5). */
export function dataArchive(deb: Buffer): { readonly name: string; readonly bytes: Buffer } {
  for (let at = AR_MAGIC_BYTES; at + AR_HEADER_BYTES <= deb.length;) {
    const name = /^data\.tar(\.\w+)?/.exec(deb.toString('latin1', at, at + 16))?.[0];
    const size = Number(deb.toString('latin1', at + 48, at + 58));
    const start = at + AR_HEADER_BYTES;
    if (name !== undefined) return { name, bytes: deb.subarray(start, start + size) };
    at = start + size + (size % 2);
  }
  throw new Error('A package of Debian has no files.');
}

const SECTION_BYTES = 64;
const SHT_DYNAMIC = 6;
const DT_NEEDED = 1n;

/** Returns the names of the shared libraries that a little-endian ELF file with 64 bits needs. See elf(5). */
export function neededLibraries(elf: Buffer): string[] {
  const numberAt = (at: number): number => Number(elf.readBigUInt64LE(at));
  const section = (index: number): number => numberAt(0x28) + index * SECTION_BYTES;
  const names: string[] = [];
  for (let index = 0; index < elf.readUInt16LE(0x3c); index++) {
    const header = section(index);
    if (elf.readUInt32LE(header + 4) !== SHT_DYNAMIC) continue;
    const [start, size] = [numberAt(header + 0x18), numberAt(header + 0x20)];
    const strings = numberAt(section(elf.readUInt32LE(header + 0x28)) + 0x18);
    for (let entry = start; entry < start + size; entry += 16) {
      if (elf.readBigUInt64LE(entry) !== DT_NEEDED) continue;
      const name = strings + numberAt(entry + 8);
      names.push(elf.toString('latin1', name, elf.indexOf(0, name)));
    }
  }
  return names;
}
