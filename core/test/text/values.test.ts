import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { splitCommand, withVariables } from '../../text/split-command.ts';
import { UserError } from '../../text/user-error.ts';
import { durationMs, readDuration, readNumber, readShare, readWhole, showDuration } from '../../text/values.ts';

describe('option values', () => {
  it('parses durations', () => {
    expect(durationMs('20s')).toBe(20_000);
    expect(durationMs('1500ms')).toBe(1_500);
    expect(durationMs('1h30m')).toBe(5_400_000);
    expect(durationMs('0.5s')).toBe(500);
    expect(durationMs('0')).toBe(0);
    expect(durationMs('20')).toBe(20_000);
    expect(durationMs('1.5 h 2 min')).toBe(5_520_000);
    for (const bad of ['', 's', '-1s', '-1', 'NaN', '1e3s', '20sec', '9'.repeat(30)]) {
      expect(durationMs(bad), bad).toBeNull();
    }
  });

  it('formats durations that it can parse', () => {
    fc.assert(fc.property(fc.integer({ min: 0, max: 10 ** 9 }), (ms) => durationMs(showDuration(ms)) === ms));
  });

  it('rejects invalid and out-of-range values, and names the option', () => {
    for (const bad of ['0', '-1', 'NaN', '1e9', '2.5', '', ' 3', '99999', 'Infinity']) {
      expect(() => readWhole(bad, '--nodes', 1, 500), bad).toThrow(
        /^--nodes must be a whole number from 1 to 500, not /,
      );
    }
    expect(() => readNumber('-0.5', '--rate', 0, 10)).toThrow(UserError);
    expect(readDuration('30', '--notice', 0, 60_000)).toBe(30_000);
    expect(readDuration('0', '--older-than', 0, 30 * 86_400_000)).toBe(0);
    expect(() => readDuration('30', '--older-than', 0, 30 * 86_400_000)).toThrow('must be a duration such as 20s');
    expect(() => readDuration('1d', '--notice', 0, 60_000)).toThrow('--notice must be from 0ms to 1m, not "1d".');
    expect(readShare('5%', '--packet-loss')).toBeCloseTo(0.05);
    expect(readShare('0.25', '--packet-loss')).toBe(0.25);
    expect(() => readShare('101%', '--packet-loss')).toThrow(UserError);
  });
});

describe('commands', () => {
  it('splits a command like a shell', () => {
    expect(splitCommand('node server.js', '--workload')).toEqual(['node', 'server.js']);
    expect(splitCommand(`sh -c 'a && b' "c d" e\\ f ""`, '--workload')).toEqual([
      'sh',
      '-c',
      'a && b',
      'c d',
      'e f',
      '',
    ]);
  });

  it('leaves variables to a shell', () => {
    expect(withVariables(splitCommand("serve --port $PORT 'a $B'", '--workload'))).toEqual([
      '/bin/sh',
      '-c',
      `exec 'serve' '--port' "$PORT" 'a $B'`,
    ]);
    const words = withVariables(splitCommand(`printf %s, "it's" "" x$A-\${B}y`, '--workload'));
    const [program = '', ...rest] = words;
    expect(execFileSync(program, rest, { env: { A: '1 2', B: '$A' }, encoding: 'utf8' })).toBe("it's,,x1 2-$Ay,");
    expect(withVariables(['node', 'a.js'])).toEqual(['node', 'a.js']);
  });

  it('finds variables in double quotes too, as a shell does', () => {
    const [program = '', ...rest] = withVariables(splitCommand('printf %s, "0.0.0.0:$PORT" "\\$A" v1#2', '--workload'));
    expect(execFileSync(program, rest, { env: { PORT: '80' }, encoding: 'utf8' })).toBe('0.0.0.0:80,$A,v1#2,');
  });

  it('rejects other shell syntax', () => {
    for (const bad of ['a && b', 'a > f', 'echo $(x)', 'a; b', "echo 'x", '   ']) {
      expect(() => splitCommand(bad, '--workload'), bad).toThrow(UserError);
    }
  });
});
