import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runs } from '@synkti/testing/campaign';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { isTooOld, main } from '../src/main.ts';
import { Run } from './spawn.ts';

let folder = '';
const file = (name: string): string => join(folder, name);
const taken: Server[] = [];

async function takePort(host: string): Promise<number> {
  const server = createServer();
  taken.push(server);
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return address.port;
}

beforeAll(() => {
  // Each run of the command line adds one.
  process.stdout.setMaxListeners(100);
  folder = mkdtempSync(join(tmpdir(), 'mistakes-'));
  writeFileSync(file('us-east-1a.json'), 'hello');
  writeFileSync(file('us-east-1b.json'), '{"metadata": {"gap_seconds": 30}, "data": [1, 1, 1]}');
  writeFileSync(file('trace.json'), '{"metadata": {"gap_seconds": 30}, "data": [1, 0, 1]}');
  writeFileSync(file('not-executable'), 'x');
  chmodSync(file('not-executable'), 0o644);
});

afterAll(() => {
  for (const server of taken) server.close();
  rmSync(folder, { recursive: true, force: true });
});

/** Expects exit code 2, one sentence on stderr, and no output or files. It runs in this process, because a start takes half a second. */
async function refused(args: readonly string[]): Promise<string> {
  const { TMPDIR } = process.env;
  const temp = mkdtempSync(join(folder, 'temp-'));
  const [out, err] = [vi.spyOn(process.stdout, 'write'), vi.spyOn(process.stderr, 'write')];
  for (const stream of [out, err]) stream.mockReturnValue(true);
  const reported = (stream: typeof out): string => stream.mock.calls.map(([text]) => String(text)).join('');
  try {
    process.env.TMPDIR = temp;
    await main(args);
    expect({ code: process.exitCode, out: reported(out) }, reported(err)).toEqual({ code: 2, out: '' });
    expect(reported(err).startsWith('synkti: ')).toBe(true);
    expect(readdirSync(temp)).toEqual([]);
    return reported(err);
  } finally {
    process.exitCode = undefined;
    if (TMPDIR === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = TMPDIR;
    vi.restoreAllMocks();
  }
}

it('knows which versions of Node.js are too old', () => {
  expect(['20.19.0', '22.1.0', '24.0.0', '26.1.0'].map(isTooOld)).toEqual([true, true, false, false]);
});

describe('the command line reports one sentence and exits with code 2 for', () => {
  it.each<[string, readonly string[], string]>([
    ['an unknown flag', ['rehearse', '--sed', '1'], "unknown option '--sed'\n(Did you mean --seed?)"],
    ['a flag of SkyPilot', ['submit', '--disk-size', '500'], "unknown option '--disk-size'\n(Did you mean --disk?)"],
    ['an unknown command', ['rehears'], "unknown command 'rehears'\n(Did you mean rehearse?)"],
    ['a command like no other', ['frobnicate'], "unknown command 'frobnicate'\nFor help, run:\n  synkti help\n"],
    ['help of a mistyped command', ['help', 'statsu'], 'Unknown command "statsu". Did you mean "status"?'],
    [
      'help of no command',
      ['help', 'frobnicate'],
      'Unknown command "frobnicate". To list all commands, run:\n  synkti help',
    ],
    [
      'an unexpected argument',
      ['rehearse', 'now'],
      'Unexpected "now". To rehearse it, run: synkti rehearse --workload "now"',
    ],
    [
      'a missing argument',
      ['completion'],
      "missing required argument 'shell'\nFor help, run:\n  synkti help completion",
    ],
    ['a missing argument of a subcommand', ['tasks', 'cancel'], '\n  synkti help tasks cancel\n'],
    [
      'two clusters',
      ['status', 'web', '--cluster', 'batch'],
      'The argument "web" and --cluster "batch" name different clusters',
    ],
    ['an invalid port', ['ui', '--port', '0'], '--port must be a whole number from 1 to 65535, not "0".'],
    ['too many updates', ['ui', '--every', '1s'], '--every must be from 2s to 1h, not "1s".'],
    ['a flag without its value', ['rehearse', '--nodes'], "'--nodes <number>' argument missing"],
    ['zero nodes', ['rehearse', '--nodes', '0'], '--nodes must be a whole number from 1 to 64, not "0".'],
    ['a huge number of nodes', ['rehearse', '--nodes', '99999999999999999999'], '--nodes must be'],
    ['half a node', ['rehearse', '--nodes', '2.5'], '--nodes must be'],
    ['a negative rate', ['rehearse', '--rate', '-5'], '--rate must be a whole number from 1 to 5000, not "-5".'],
    ['a rate that is not a number', ['rehearse', '--rate', 'NaN'], '--rate must be'],
    ['an invalid time', ['rehearse', '--notice', 'soon'], '--notice must be a duration such as 20s'],
    ['a time without a unit', ['pause', '--for', '30'], '--for must be a duration such as 20s'],
    ['a notice that is too long', ['rehearse', '--notice', '9d'], '--notice must be from 2s to 10m, not "9d".'],
    ['an invalid seed', ['rehearse', '--seed', 'a b'], 'Invalid --seed "a b"'],
    ['an unknown slot', ['rehearse', '--kill', '6@1s'], '"6" is not a slot. Use numbers from 0 to 5'],
    ['an invalid action', ['rehearse', '--interrupt', '3'], 'Use this form: --interrupt 3@15s.'],
    [
      'an unknown zone',
      ['rehearse', '--reclaim-zone', 'z@1s'],
      'the cluster has only us-east-1a, us-east-1b, us-east-1c',
    ],
    ['a replay without a trace', ['rehearse', '--for', '1h'], '--for needs --trace FILE'],
    ['a missing trace', ['rehearse', '--trace', '/nowhere.json'], 'Cannot read --trace /nowhere.json'],
    ['a folder as a trace', ['rehearse', '--trace', tmpdir()], 'it is a folder'],
    ['an invalid share', ['rehearse', '--packet-loss', '120%'], '--packet-loss must be a share'],
    ['an unknown pool', ['rehearse', '--no-capacity', 'x1e'], 'Invalid --no-capacity "x1e"'],
    [
      'a missing program',
      ['rehearse', '--workload', 'no-such-program -x'],
      'cannot find the program "no-such-program"',
    ],
    ['a shell command', ['rehearse', '--workload', 'a | b'], 'which only a shell can interpret'],
    ['an invalid path', ['rehearse', '--health', 'health'], 'Invalid --health "health". Use a path such as /health'],
    ['a port that is too high', ['rehearse', '--port', '70000'], '--port must be a whole number from 1 to 65535'],
    ['an unwritable result', ['rehearse', '--json', '/nowhere/x.json'], 'the folder /nowhere does not exist'],
    ['a folder as result', ['rehearse', '--json', tmpdir()], 'is not a file'],
  ])('%s', async (_, args, complaint) => {
    expect(await refused(args)).toContain(complaint);
  });

  it('invalid traces', async () => {
    expect(await refused(['rehearse', '--trace', file('us-east-1a.json')])).toContain(
      'is not valid JSON: at line 1, column',
    );
    expect(await refused(['rehearse', '--trace', file('us-east-1b.json')])).toContain('No capacity is lost');
    expect(await refused(['rehearse', '--trace', file('trace.json')])).toContain('has no zone');
  });

  it('a program that is not executable', async () => {
    expect(await refused(['rehearse', '--workload', file('not-executable')])).toContain('it is not executable');
  });

  it('ports in use', async () => {
    const endpoint = String(await takePort('127.0.0.1'));
    const run = new Run(['rehearse', '--endpoint-port', endpoint]);
    const { code, err } = await run.ended;
    expect({ code, left: run.leftovers() }).toEqual({ code: 2, left: { files: [], processes: [] } });
    expect(err).toContain(`--endpoint-port ${endpoint}: Port ${endpoint} on 127.0.0.1 is in use`);
    await run.cleanUp();
  });
});

describe('the command line exits with code 0 for', () => {
  it.each([[['--help']], [['rehearse', '--help']], [['help', 'rehearse']], [['--version']], [[]]].slice(0, runs(2, 5)))(
    '%j',
    async (args) => {
      const run = new Run(args);
      const { code, out, err } = await run.ended;
      await run.cleanUp();
      expect(code).toBe(0);
      // Requested help goes to stdout, where a pager can read it.
      expect({ err, reported: out.length > 4 }).toEqual({ err: '', reported: true });
    },
  );
});

describe('doctor --archive', () => {
  it('does not replace a file that is not an archive', async () => {
    writeFileSync(file('thesis.zip'), 'my work');
    expect(await refused(['doctor', '--archive', file('thesis.zip')])).toContain('is not an archive of Synkti');
    expect(readFileSync(file('thesis.zip'), 'utf8')).toBe('my work');
  });

  it.each([
    [['--archive', '--json'], 'needs the name of a file'],
    [['--archive', 'report.zip', '--app'], 'Cannot combine --archive and --app'],
  ])('refuses %s', async (flags, message) => expect(await refused(['doctor', ...flags])).toContain(message));
});
