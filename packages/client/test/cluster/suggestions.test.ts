import { programFor } from '@synkti/cli';
import { keepFlags, writeError } from '@synkti/cli/test/internals';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  CLUSTER_COMMANDS,
  completeCommands,
  RUN_SWITCHES,
  withNpx,
  wrapAroundCommands,
} from '../../src/cluster/suggestions.ts';
import { wrap } from '../../src/layout.ts';

const E = '--endpoint http://127.0.0.1:4566';
const complete = (text: string, env = {}): string => completeCommands(text, { endpoint: 'http://127.0.0.1:4566' }, env);

it.each([
  ['For its output: synkti logs 3 --workload web', `For its output: synkti logs 3 --workload web ${E}`],
  ['Cause: synkti logs 3. Then run: synkti doctor.', `Cause: synkti logs 3 ${E}. Then run: synkti doctor ${E}.`],
  ['until `synkti resume`.', `until \`synkti resume ${E}\`.`],
  ['(run: synkti status)', `(run: synkti status ${E})`],
  ['synkti scale 4 (this launches nodes)', `synkti scale 4 ${E} (this launches nodes)`],
  ['  synkti tasks get train.2\n  synkti tasks', `  synkti tasks get train.2 ${E}\n  synkti tasks ${E}`],
  ["Run: synkti submit --workdir . -- sh -c 'a, b -- c'", `Run: synkti submit --workdir . ${E} -- sh -c 'a, b -- c'`],
  ['See: aws ec2 get-console-output', 'See: aws ec2 get-console-output --endpoint-url http://127.0.0.1:4566'],
])('completes %j, and only once', (text, completed) => {
  expect(complete(text)).toBe(completed);
  expect(complete(completed)).toBe(completed);
});

it.each([
  'Unknown subcommand of synkti tasks.',
  'Run: synkti rehearse --keep',
  'synkti: failed',
  'The task is done, but synkti run has not ended.',
  'see synkti help drill',
])('leaves %j alone', (text) => expect(complete(text)).toBe(text));

it('repeats only the flags that a command takes and lacks', () => {
  const selection = { cluster: 'web', profile: 'my own', region: 'eu-west-1' };
  const rest = "--profile 'my own' --region eu-west-1";
  expect(completeCommands('synkti pause', selection, {})).toBe(`synkti pause --cluster web ${rest}`);
  expect(completeCommands('synkti pause --cluster api', selection, {})).toBe(`synkti pause --cluster api ${rest}`);
  expect(completeCommands('synkti verify-aws', selection, {})).toBe(`synkti verify-aws ${rest}`);
});

it('adds npx only if npx or a script of npm has started Synkti', () => {
  const npx = { npm_lifecycle_event: 'npx', npm_lifecycle_script: "'synkti'" };
  expect(withNpx('Next:\n  synkti rehearse --app', npx)).toBe('Next:\n  npx synkti rehearse --app');
  const script = { npm_lifecycle_event: 'rehearse', npm_lifecycle_script: 'npm install && synkti rehearse --app' };
  expect(withNpx('Run: synkti rehearse', script)).toBe('Run: npx synkti rehearse');
  expect(withNpx('Run: synkti rehearse', {})).toBe('Run: synkti rehearse');
  expect(complete(complete('Run: synkti status', npx), npx)).toBe(`Run: npx synkti status ${E}`);
  expect(complete('synkti status', { ...npx, npm_lifecycle_script: 'vitest' })).toBe(`synkti status ${E}`);
});

it('knows each command that takes --cluster and --endpoint', async () => {
  const { commands } = await programFor('all');
  const selecting = commands.filter(({ options }) =>
    ['--cluster', '--endpoint'].every((flag) => options.some(({ long }) => long === flag)),
  );
  expect(CLUSTER_COMMANDS.toSorted()).toEqual(selecting.map((command) => command.name()).sort());
});

it('gives a command a line of its own, without punctuation', () => {
  expect(
    wrapAroundCommands(`It exits again and again. Run \`synkti logs 3 ${E}\`. Then deploy.`, 30, 'Down: '),
  ).toEqual(['Down: It exits again and', '      again. Run', `        synkti logs 3 ${E}`, '      Then deploy.']);
  expect(wrapAroundCommands('synkti scale 4', 10, 'Undo: ')).toEqual(['Undo: synkti scale 4']);
});

it.each([
  ['--env "A: run synkti status now" has no value.'],
  ['The command "echo \\"a\\" && aws s3api list-buckets" failed.'],
  ["Runs sh -c 'date; synkti status'"],
  ['Cannot read my synkti tasks.jsonl: it does not exist.'],
  ['Cannot read: synkti tasks.jsonl does not exist.'],
])("leaves the user's text in %j alone", (text) => {
  const args = ['submit', 'my synkti tasks.jsonl', 'synkti tasks.jsonl', 'synkti doctor'];
  const completed = completeCommands(`${text} It's odd. Run: synkti doctor`, { cluster: 'web' }, {}, args);
  expect(completed).toBe(`${text} It's odd. Run: synkti doctor --cluster web`);
});

it('does not end a command within a quoted argument', () => {
  expect(complete("Run: synkti tasks get a 'notes to self'")).toBe(`Run: synkti tasks get a 'notes to self' ${E}`);
});

it.each([
  'synkti tasks cancel to and or rolls@',
  'synkti tasks get a results.@',
  "synkti tasks get a 'x -- y --endpoint z --local '@",
  "synkti submit --env 'A=it'\\''s\n  synkti status'@ -- echo --local --endpoint x",
  'synkti submit --workdir . \\\n    --wait@ -- true',
  'synkti run@ --checkpoint . --git train.py --endpoint x --local',
  'npx synkti run@ -- train.py --local',
  'synkti tasks follow a@ && synkti tasks logs a@ | grep loss',
  'synkti tasks logs a@ > log.txt',
  'synkti down@   # deletes it',
  'synkti down --local',
  'synkti run --rehearse train.py',
])('completes the line %j at each @, whatever precedes it', (line) => {
  for (const before of ['Continue with', `The tasks' "odd`, 'Run:']) {
    const text = (flags: string): string => `${before}\n  ${line.replaceAll('@', flags)}\nIt's done.`;
    expect(complete(text(''))).toBe(text(` ${E}`));
    expect(complete(text(` ${E}`))).toBe(text(` ${E}`));
    expect(completeCommands(text(''), { local: true }, {}, ['synkti tasks'])).toBe(text(' --local'));
  }
});

it('keeps --bucket for the commands that read history, and never combines it with --cluster', () => {
  const list = '  synkti tasks list --bucket b';
  expect(completeCommands(list, { cluster: 'web', region: 'r' }, {})).toBe(`${list} --region r`);
  expect(completeCommands('  synkti tasks show a\n  synkti up', { bucket: 'b' }, {})).toBe(
    '  synkti tasks show a --bucket b\n  synkti up',
  );
});

it('knows which flags of run take no value', async () => {
  const { options = [] } = (await programFor('run')).commands.find((one) => one.name() === 'run') ?? {};
  expect(options.length).toBeGreaterThan(RUN_SWITCHES.length);
  const wrong = options.filter(({ long = '', required }) => required === RUN_SWITCHES.includes(long.slice(2)));
  expect(wrong.map(({ long }) => long)).toEqual([]);
});

it('completes each command line on stderr, but not the lines of a log', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    keepFlags({});
  });
  keepFlags({ profile: 'lab' });
  writeError('  | Run: synkti status\nTo see why:\n  synkti tasks show a\n');
  expect(write).toHaveBeenCalledWith('  | Run: synkti status\nTo see why:\n  synkti tasks show a --profile lab\n');
});

it('wraps neither a command line nor a flag with a dot', () => {
  const lines = ['Run:', '  synkti tasks cancel a b', '  synkti tasks retry a b', 'Then wait.'];
  expect(wrap(lines.join('\n'), 12)).toEqual(lines);
  expect(wrapAroundCommands(lines.join('\n'), 12)).toEqual(lines);
  expect(wrap('Add --checkpoint . now', 16)).toEqual(['Add', '--checkpoint .', 'now']);
});
