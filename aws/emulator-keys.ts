/**
 * Stores the access keys of a local AWS emulator in a file that only its user can read. This user's programs then need
 * only the emulator's address.
 */
import { chmod, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { hostName } from '@synkti/core/loopback';

interface EmulatorKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** Returns the file with the keys of an emulator, or null if no local emulator can have this address. */
export function emulatorKeysFile(endpoint: string): string | null {
  const { host, port } = new URL(endpoint);
  if (port === '' || !/^(?:localhost|127\.0\.0\.1)$/.test(hostName(host))) return null;
  return join(homedir(), '.synkti', 'endpoints', `${port}.json`);
}

/** Returns a function that deletes the file. Rejects with the system's error. */
export async function storeEmulatorKeys(endpoint: string, keys: EmulatorKeys): Promise<() => Promise<void>> {
  const file = emulatorKeysFile(endpoint);
  if (file === null) throw new Error(`${endpoint} is not the address of an emulator`);
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await chmod(dirname(file), 0o700);
  // Create a new file, because other users might be able to read an existing one.
  const draft = `${file}.${process.pid}`;
  await rm(draft, { force: true });
  await writeFile(draft, `${JSON.stringify(keys)}\n`, { mode: 0o600, flag: 'wx' });
  await rename(draft, file);
  return async () => {
    // Another emulator may use the port now.
    if ((await readKeys(file))?.accessKeyId === keys.accessKeyId) await rm(file, { force: true });
  };
}

/** Returns the keys of this user's emulator at this address, or null. */
export async function findEmulatorKeys(endpoint: string): Promise<EmulatorKeys | null> {
  const file = emulatorKeysFile(endpoint);
  return file === null ? null : readKeys(file);
}

async function readKeys(file: string): Promise<EmulatorKeys | null> {
  try {
    const { accessKeyId, secretAccessKey } = JSON.parse(await readFile(file, 'utf8')) as Partial<EmulatorKeys>;
    return typeof accessKeyId === 'string' && typeof secretAccessKey === 'string'
      ? { accessKeyId, secretAccessKey }
      : null;
  } catch {
    return null;
  }
}
