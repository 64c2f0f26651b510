import { printable, visible } from '@synkti/core/text/printable';
import { expect, it } from 'vitest';
import { jsonLine, readable } from '../src/nodes/read-logs.ts';

/** Clears the screen, sets the title, types an answer, hides text, uses 8-bit codes, and reverses text. */
const HOSTILE = '\u001b[2J\u001b]0;x\u0007\u001b[6n\u001b[8m\u009b2J\r\u0008\u007f\u202egnp.exe';
const CONTROL = /[^\P{Cc}\t\n]|[\u202a-\u202e\u2066-\u2069]/u;

it('printable keeps letters, tabs, and line feeds, and removes control sequences', () => {
  expect(printable('a\tb\nü 漢 🙂')).toBe('a\tb\nü 漢 🙂');
  expect(printable(HOSTILE)).not.toMatch(CONTROL);
  expect(printable('\u001b[31mred')).toBe('?[31mred');
});

it('visible keeps our colors', () => {
  expect(visible('\u001b[31mred\u001b[39m\u001b[2J')).toBe('\u001b[31mred\u001b[39m\\u001b[2J');
  expect(visible(HOSTILE)).not.toMatch(CONTROL);
});

it('visible keeps JSON unchanged', () => {
  const value = { text: HOSTILE };
  const json = visible(JSON.stringify(value));
  expect(json).not.toMatch(CONTROL);
  expect(JSON.parse(json)).toEqual(value);
});

it('removes escaped control characters from agent log lines', () => {
  const line = JSON.stringify({ time: '2026-01-17T09:30:00.000Z', level: 'info', code: 'x', error: HOSTILE });
  expect(line).toContain('\\u001b');
  expect(readable(line)).not.toMatch(CONTROL);
  expect(readable(HOSTILE)).not.toMatch(CONTROL);
  expect(visible(jsonLine(line, 'i-1'))).not.toMatch(CONTROL);
});
