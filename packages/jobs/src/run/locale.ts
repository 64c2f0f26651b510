/**
 * Passes the locale of the user's shell to a process. It travels in project.sh and not among the task's variables, so
 * another locale does not make a repeated submission other work. An image keeps its own locale, as with `docker run`.
 */
import { shellWord } from '@synkti/core/text/split-command';

/**
 * Matches the variables that select a locale. Other names that start with `LC_`, such as `LC_TERMINAL`, only use that
 * prefix to get through SSH.
 */
const LOCALE_VARIABLE =
  /^(LANG|LC_(ALL|ADDRESS|COLLATE|CTYPE|IDENTIFICATION|MEASUREMENT|MESSAGES|MONETARY|NAME|NUMERIC|PAPER|TELEPHONE|TIME))$/;

/**
 * Returns the lines of project.sh that set the locale. node-scripts/run/start.sh defines their function. There are none if `given`
 * has `LANG` or `LC_ALL`.
 *
 * @param given the names of the variables that the task, its cluster, or its packages set. They win over the shell.
 */
export function localeLines(
  given: readonly string[],
  shell: NodeJS.ProcessEnv = process.env,
  platform: NodeJS.Platform = process.platform,
): string[] {
  if (given.includes('LANG') || given.includes('LC_ALL')) return [];
  // LC_ALL would override a given category. As LANG, it applies to all the others.
  const isOverriding = Boolean(shell.LC_ALL) && given.some((name) => LOCALE_VARIABLE.test(name));
  return Object.entries(isOverriding ? { LANG: shell.LC_ALL } : shell)
    .flatMap(([name, value]) =>
      value && LOCALE_VARIABLE.test(name) && !given.includes(name)
        ? `synkti_locale ${name} ${shellWord(linuxLocaleName(value, platform))}`
        : [],
    )
    .sort();
}

/**
 * Returns the name that a locale of this machine has on Linux. macOS has a locale that is only called `UTF-8`, and its
 * `de_DE` is UTF-8, whereas that of Linux is Latin-1.
 */
function linuxLocaleName(locale: string, platform: NodeJS.Platform): string {
  if (locale === 'UTF-8') return 'C.UTF-8';
  return platform === 'darwin' && /^[a-z]+_[A-Z]+$/.test(locale) ? `${locale}.UTF-8` : locale;
}
