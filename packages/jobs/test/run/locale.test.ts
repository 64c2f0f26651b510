import { expect, it } from 'vitest';
import { localeLines } from '../../src/run/locale.ts';

it.each([
  [
    { LANG: 'de_DE.UTF-8', LC_TIME: 'C', LC_TERMINAL: 'iTerm2', LC_ALL: '', TZ: 'UTC' },
    [],
    'LANG de_DE.UTF-8, LC_TIME C',
  ],
  [{ LC_CTYPE: 'UTF-8' }, [], 'LC_CTYPE C.UTF-8'],
  [{ LANG: 'a; b' }, [], "LANG 'a; b'"],
  [{ LANG: 'C.UTF-8', LC_ALL: 'C.UTF-8' }, ['LANG'], ''],
  [{ LANG: 'C.UTF-8', LC_TIME: 'C' }, ['LC_TIME'], 'LANG C.UTF-8'],
  [{ LANG: 'C', LC_CTYPE: 'C', LC_ALL: 'C.UTF-8' }, ['LC_TIME'], 'LANG C.UTF-8'],
  [{}, [], ''],
])('passes of %j beside the given %j: %s', (shell, given, expected) => {
  expect(localeLines(given, shell, 'linux').join(', ').replaceAll('synkti_locale ', '')).toBe(expected);
});

it('names the encoding that a Mac implies', () => {
  expect(localeLines([], { LANG: 'de_DE' }, 'darwin')).toEqual(['synkti_locale LANG de_DE.UTF-8']);
  expect(localeLines([], { LANG: 'de_DE' }, 'linux')).toEqual(['synkti_locale LANG de_DE']);
});
