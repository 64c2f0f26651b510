/** Recognizes the virtual environments that a program has built. They have thousands of files, and work only in their place. */
import { readdirSync } from 'node:fs';
import { joinRaw } from '../files/open-folder.ts';
import type { Skips } from '../files/scan.ts';

/** venv, virtualenv, uv, and the packages that they install create these at the top of an environment. */
const VENV_ENTRY = /^(pyvenv\.cfg|bin|etc|include|lib|lib64|man|share|CACHEDIR\.TAG|\.gitignore|\.lock)$/;

/**
 * Returns the filter for a scan of this folder. It skips each `.venv`, and each folder such as `venv` or `env` that has an
 * environment and nothing else.
 */
export const skipsVirtualEnvironments =
  (folder: string): Skips =>
  (rawPath) => {
    const name = rawPath.slice(rawPath.lastIndexOf('/') + 1);
    if (name === '.venv') return true;
    // This spares a system call for nearly all entries.
    if (!name.includes('env')) return false;
    try {
      const names = readdirSync(joinRaw(folder, rawPath));
      return names.includes('pyvenv.cfg') && names.every((one) => VENV_ENTRY.test(one));
    } catch {
      return false;
    }
  };
