/** Reads the messages in the source, so that rewording one cannot take the flags from the command that it suggests. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { CLUSTER_COMMANDS, completeCommands } from '../../src/cluster/suggestions.ts';

const PACKAGES = ['cli', 'client', 'diagnostics', 'jobs', 'live-page', 'local-cluster'];
const FOLDERS = ['agent', 'aws', 'core', ...PACKAGES.map((name) => `packages/${name}/src`)];
/** These texts appear in the help, a browser, or the AWS console, where no command has selected a cluster. */
const ELSEWHERE = /\/(examples|html|template|fis|rollout-wait)\.ts$|\/(browser|input\/options)\//;
/** These mention a command without suggesting it. In a new message, put such a name in double quotes. */
const MENTIONS =
  /a user, with synkti replace|of synkti tasks\.|The pause ends with|that synkti verify-aws|synkti ui has/;
const NAME = `synkti (?:${CLUSTER_COMMANDS.join('|')}|verify-aws)(?![\\w-])`;

/** Returns the string literals of a line of source, with X for each interpolated value. */
function literalsOf(line: string): string[] {
  const inner: string[] = [];
  const plain = line.replace(/\$\{((?:[^{}]|\{[^{}]*\})*)\}/g, (_, code: string) => {
    inner.push(...literalsOf(code));
    return 'X';
  });
  const texts = [...plain.matchAll(/(['"`])((?:\\.|.)*?)\1/g)].map((match) => match[2] ?? '');
  return [...inner, ...texts.map((text) => text.replace(/\\n|(?<=X)(?= {2})/g, '\n').replace(/\\(.)/g, '$1'))];
}

function losesFlags(message: string): boolean {
  const completed = completeCommands(message, { local: true }, {}, []);
  return [...completed.matchAll(new RegExp(`(?<!")${NAME}(?:(?!synkti ).)*`, 'g'))].some(([command]) => {
    const [words = '', rest] = command.split(' --local');
    const hasProse = / (the|a|to|and|or|for|if|is|it|in|on|again|first|instead|shows|lists)( |$)|\w[.,;:]( |$)/;
    return command.includes('--rehearse') ? false : rest === undefined || hasProse.test(words);
  });
}

it.each([
  ['`Download it with synkti tasks get a.`', true],
  ["'Run synkti status for the details.'", true],
  ["'Run:\\n  synkti status, and wait.'", true],
  ["'Download it with:\\n  synkti tasks get ID'", false],
  [`'It needs a cluster from "synkti up".'`, false],
])('judges %s', (line, loses) => expect(literalsOf(line).some(losesFlags)).toBe(loses));

const messages = FOLDERS.flatMap((folder) => readdirSync(folder, { recursive: true }).map((one) => `${folder}/${one}`))
  .filter((path) => path.endsWith('.ts') && !path.includes('/test/') && !ELSEWHERE.test(path))
  .flatMap((path) =>
    readFileSync(path, 'utf8')
      .split('\n')
      .filter((line) => line.includes('synkti ') && !/^\s*(\/?\*|\/\/)/.test(line))
      .flatMap(literalsOf)
      .filter((text) => new RegExp(NAME).test(text) && !MENTIONS.test(text))
      .map((text) => ({ path, text })),
  );

it('completes every command that a message suggests', () => {
  expect(messages.length).toBeGreaterThan(150);
  const advice = 'Put a command on its own line, after two spaces. If you only mention it, use double quotes.';
  expect(
    messages.filter(({ text }) => losesFlags(text)),
    advice,
  ).toEqual([]);
});

const FOR_JOBS =
  /^(aws\/tasks|core\/tasks\/queue\/input|packages\/(cli|client|jobs)\/src\/(run|tasks|secrets|local))\//;
/** These are also values in JSON, or lines on stdout that scripts may read. */
const SINGLE_LINES = [
  'X has just ended or was withdrawn. To check, run: synkti tasks show X\n',
  'X: synkti tasks get X',
  'X To see it: synkti tasks show X',
  ' To wait for it: synkti tasks follow X',
  'X To cancel this one: synkti tasks cancel X',
];

it('gives each command in a message about jobs a line of its own', () => {
  const inline = new RegExp(`[^\\s|] +${NAME}`);
  const found = messages.filter(({ path, text }) => FOR_JOBS.test(path) && inline.test(text));
  expect(found.map(({ text }) => text).sort()).toEqual(SINGLE_LINES.toSorted());
});
