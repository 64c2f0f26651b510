/** Style checks. Each message suggests an alternative. */
import { isTest, type Source } from './sources.ts';

interface Check {
  readonly name: string;
  readonly pattern: RegExp;
  readonly instead: string;
  readonly applies: (path: string) => boolean;
  /** Also checks comments and strings. */
  readonly everywhere?: boolean;
}

const inSimulator = (path: string): boolean => path.startsWith('packages/simulator/src/');
const inCore = (path: string): boolean => path.startsWith('core/') && !isTest(path);
const all = (): boolean => true;

const CHECKS: readonly Check[] = [
  {
    name: 'Math.random',
    pattern: /\bMath\.random\b/,
    instead: 'Draw from the Rng of the Context, or from seededRng of core/rng.ts with a seed that is printed.',
    applies: (path) => inCore(path) || inSimulator(path) || isTest(path),
  },
  {
    name: 'Date.now or performance.now',
    pattern: /\b(Date|performance)\.now\b/,
    instead: 'Take nowMs or wallMs of the Context.',
    applies: inCore,
  },
  {
    name: 'new Date() of the present',
    pattern: /\bnew Date\(\s*\)/,
    instead: 'Take wallMs of the Context.',
    applies: (path) => inCore(path) || inSimulator(path),
  },
  {
    name: 'a timer',
    pattern: /\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/,
    instead: 'Keep a deadline in the state, and check it with scheduleIfFuture (core/node/step.ts).',
    applies: inCore,
  },
  {
    name: 'a promise',
    pattern: /\b(async|await|Promise)\b/,
    instead: 'Return an effect and take its outcome as an event.',
    applies: inCore,
  },
  {
    name: 'process',
    pattern: /(?<![./\w'])(process|globalThis)\.\w/,
    instead: 'Let the host pass in what it knows.',
    applies: inCore,
  },
  {
    name: 'a node: import',
    pattern: /['"]node:/,
    instead: 'Ask the host by an effect.',
    applies: inCore,
  },
  {
    name: 'console',
    pattern: /\bconsole\.\w+\s*\(/,
    instead: 'Write to process.stdout, or to the log.',
    applies: (path) => !isTest(path),
  },
  {
    name: 'a default with ||',
    pattern: /\|\|\s*-?\d[\d_.]*\s*([;,)\]}:?]|$)/,
    instead: 'Default with ??: || turns a 0 into the default.',
    applies: all,
  },
  {
    name: 'output past packages/cli/src/terminal.ts',
    pattern: /\bprocess\.std(out|err)\.write\b/,
    instead: 'Write with writeOut or writeError of packages/cli/src/terminal.ts, which take control characters out.',
    applies: (path) => path.startsWith('packages/cli/src/') && path !== 'packages/cli/src/terminal.ts',
  },
  {
    name: 'a test that is left out, or alone',
    pattern: /\b(it|test|describe)(\.\w+)*\.(skip|only|todo|fails|runIf)\b|\b(xit|fit|xdescribe|fdescribe)\(/,
    instead:
      'Let every test run, or take it out. If it needs an optional program, use skipIf with a tag of packages/testing/src/programs.ts.',
    applies: all,
  },
  {
    name: 'a spread of an object literal',
    pattern: /^\s*\.\.\.\{ /,
    instead: 'Write the properties into the surrounding object.',
    applies: all,
  },
  {
    name: 'a path of one machine',
    pattern: /(?<![\w.$}])\/(home|Users|root|work)\/\w/,
    instead: 'Take the path from import.meta.url, os.tmpdir() or an option.',
    applies: all,
    everywhere: true,
  },
  {
    name: 'unfinished work',
    // The words are in two parts, so that this file does not contain them.
    pattern: new RegExp(`\\b(${['TO', 'FIX'].map((start, i) => start + ['DO', 'ME'][i]).join('|')}|XXX)\\b`),
    instead: 'Finish it, or open an issue.',
    applies: all,
    everywhere: true,
  },
];

export const MAX_LINES = 800;

/** Returns one sentence for each violation. */
export function untidy(files: readonly Source[]): string[] {
  return files.flatMap((file) => {
    const lines = file.text.replace(/\n$/, '').split('\n');
    const found: string[] = [];
    if (lines.length > MAX_LINES) {
      found.push(`${file.path} has ${lines.length} lines, more than ${MAX_LINES}. It has two jobs: make it two files.`);
    }
    lines.forEach((line, i) => {
      for (const check of CHECKS) {
        if (!check.applies(file.path) || !check.pattern.test(check.everywhere === true ? line : codeOf(line))) continue;
        found.push(`${file.path}:${i + 1} has ${check.name}. ${check.instead}`);
      }
    });
    return found;
  });
}

/** Removes comments from a line, without the context of other lines. */
function codeOf(line: string): string {
  if (/^\s*(\/\/|\/?\*)/.test(line)) return '';
  return line.replace(/\s\/\/ .*$/, '');
}
