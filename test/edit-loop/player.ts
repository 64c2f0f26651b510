/**
 * Plays a random day of a researcher, who follows the commands that Synkti prints. After each step, every result that
 * is done must equal the model's, or Synkti must have said which old or partial input it has used.
 */

import { spawnSync } from 'node:child_process';
import { readFileSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { isStuck, type TaskView } from '@synkti/aws/tasks/view';
import { chance, pick, seededRng } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';
import { expect } from 'vitest';
import { filesIn, type Lab, MARK, type Ran } from './lab.ts';
import { flagValues, type Member, Model, OPTIONAL, optionsIn } from './model.ts';

/** Like make, it derives a file from its data only if the data is newer. */
const PROGRAM = `echo "$SYNKTI_TASK_ID" >> "$LAB/started"
[ -e ckpt/first ] || cat version > ckpt/first
[ -e ckpt/derived ] && [ ! data/raw -nt ckpt/derived ] || cat data/raw > ckpt/derived
sleep 0.05; ${MARK}
while [ -e "$LAB/hold" ]; do sleep 0.05; done
! grep -qx "$X" broken "$LAB/unlucky" || exit 3
echo "$X $Y $(cat ckpt/first) $(cat version) $(cat data/part-*) $(cat ckpt/derived) $(cat "$SYNKTI_DATA_DIR/1/run") \${TOKEN##*-}" > out/v`;
const SWEEP = [
  ...'--workdir job --data job/data --data task:prep --secret TOKEN --checkpoint ckpt --checkpoint-interval none'.split(
    ' ',
  ),
  ...'--output out --retries 0 -- sh run.sh'.split(' '),
];
/** The program prints only the version that follows this text. */
const SECRET = 'the-hidden-part-';
const SUM = ['--output', 'out', '--', 'sh', '-c', 'cat "$SYNKTI_DATA_DIR"/0/*/v | sort > out/all'];
const PREP = ['--output', 'out', '--', 'sh', '-c', 'cat "$LAB/input" > out/run'];
const MAX_ADVICE_DEPTH = 2;
const MAX_COMBINATIONS = 6;

export class Player {
  /** The commands so far, for the message of a failure. */
  readonly commands: string[] = [];
  readonly #lab: Lab;
  readonly #rng: Rng;
  readonly #model = new Model();
  readonly #values = { X: ['a', 'b', 'c'], Y: ['1'] };
  /** The ID of the sweep that was submitted last. */
  #id = 's';
  #tasks = new Map<string, TaskView>();
  #secretCount = 0;
  #options = Object.values(OPTIONAL).flat();
  /** The accepted commands with `--continue`, as the history of a shell has them. */
  readonly #history: (readonly string[])[] = [];
  readonly #checkedRuns = new Set<string>();

  constructor(lab: Lab, seed: number) {
    this.#lab = lab;
    this.#rng = seededRng(seed);
  }

  async play(steps: number): Promise<void> {
    this.#lab.write({ 'run.sh': PROGRAM, '.gitignore': 'data/' });
    this.#editData();
    await this.#setSecret();
    this.#lab.write({ unlucky: '', input: '1' }, '.');
    this.#edit(0.4);
    this.#lab.startNode();
    await this.#lab.synkti('submit', '--id', 'prep', ...PREP);
    await this.#submit();
    const actions = [
      this.#fix,
      this.#fix,
      this.#continue,
      this.#retry,
      this.#cancel,
      this.#grow,
      this.#sum,
      this.#sum,
      this.#revoke,
      this.#tryLocally,
      this.#dropOptions,
      this.#retryPredecessor,
      this.#recall,
      this.#submitTwice,
    ];
    for (let step = 0; step < steps; step++) {
      if (chance(this.#rng, 0.5)) this.#editData();
      if (chance(this.#rng, 0.3)) await this.#setSecret();
      await pick(this.#rng, actions)?.call(this);
      await this.#checkSweep(pick(this.#rng, [...this.#model.sweeps.keys()]) ?? '');
    }
    await this.#sum();
    for (const id of this.#model.sweeps.keys()) await this.#checkSweep(id);
    const { store } = this.#lab.bucket;
    for (const { key } of (await store.list('')).entries) {
      expect((await store.get(key))?.body ?? '', `The object ${key}`).not.toContain(SECRET);
    }
  }

  /** The file has a new name and new bytes, so a mixture of two versions would show. Earlier versions can come back. */
  #editData(): void {
    const data = pick(this.#rng, [1, 2, 3]) ?? 1;
    this.#model.files = { ...this.#model.files, data };
    this.#lab.write({ data: null, [`data/part-${data}`]: String(data), 'data/raw': String(data) });
    // A file from an archive or a backup has an old time.
    const isOld = chance(this.#rng, 0.5);
    if (isOld) utimesSync(join(this.#lab.directory, 'job/data/raw'), 1e9, 1e9);
    this.commands.push(`# version ${data} of the data${isOld ? ', with an old time' : ''}`);
  }

  async #setSecret(): Promise<void> {
    this.#model.secret = ++this.#secretCount;
    this.commands.push(`synkti secrets set TOKEN # version ${this.#secretCount}`);
    const { code, said } = await this.#lab.pipe(`${SECRET}${this.#secretCount}\n`, 'secrets', 'set', 'TOKEN');
    expect(code, said).toBe(0);
  }

  /** The user deletes the secret, submits without it, sets it again, and retries. */
  async #revoke(): Promise<void> {
    this.#model.secret = null;
    await this.#run(['secrets', 'delete', 'TOKEN']);
    await this.#continue();
    await this.#setSecret();
    await this.#retry();
  }

  #edit(bugRate: number): void {
    const broken = this.#values.X.filter(() => chance(this.#rng, bugRate));
    const version = this.#model.files.version + 1;
    this.#model.files = { ...this.#model.files, version, broken };
    this.#lab.write({ version: String(version), broken: broken.join('\n') });
    this.commands.push(`# version ${version}, which fails for: ${broken}`);
  }

  #sweepCommand(id: string, ...flags: string[]): string[] {
    const each = Object.entries(this.#values).flatMap(([name, values]) => ['--each', `${name}=${values}`]);
    return ['submit', '--id', id, ...flags, ...each, ...this.#options, ...SWEEP];
  }

  #submit(id = this.#id, ...flags: string[]): Promise<void> {
    return this.#run(this.#sweepCommand(id, ...flags));
  }

  #dropOptions(): Promise<void> {
    this.#options = Object.values(OPTIONAL).flatMap((flag) => (chance(this.#rng, 0.5) ? flag : []));
    return this.#continue();
  }

  async #retryPredecessor(): Promise<void> {
    this.#lab.write({ input: String(++this.#model.input) }, '.');
    await this.#run(['tasks', 'retry', 'prep', '--from-start']);
    await this.#continue();
  }

  /** The user takes a command from the history, and changes only its ID. */
  #recall(): Promise<void> {
    const words = pick(this.#rng, this.#history);
    if (words === undefined) return this.#continue();
    this.#edit(0.1);
    return this.#run(words.with(words.indexOf('--id') + 1, `r${this.commands.length}`));
  }

  /** Two jobs of a CI system submit the same sweep. */
  async #submitTwice(): Promise<void> {
    const { sweeps } = this.#model;
    const hasFailed = [...(sweeps.get(this.#id)?.members.values() ?? [])].some(({ result }) => result === null);
    const id = `t${this.commands.length}`;
    const words = this.#sweepCommand(id, ...(hasFailed ? ['--continue', this.#id] : []));
    this.commands.push(`synkti ${words.join(' ')} # twice at once`);
    this.#lab.write({ started: '' }, '.');
    const { said } = await this.#lab.atOnce(2, words);
    expect(said.match(/in the queue of cluster/g), `Not exactly one submission takes effect: ${said}`).toHaveLength(1);
    this.#model.apply(words);
    this.#id = id;
    this.#tasks = await this.#lab.settle();
    const due = [...(sweeps.get(id)?.members ?? [])].flatMap(([index, { isCarried }]) =>
      isCarried ? [] : `${id}-${index}`,
    );
    expect(readFileSync(join(this.#lab.directory, 'started'), 'utf8').split('\n').slice(0, -1).sort()).toEqual(due);
  }

  /** A local run leaves a checkpoint, which a task gets. The advice to start from the beginning must get rid of it. */
  async #tryLocally(): Promise<void> {
    const { directory } = this.#lab;
    const shell = (line: string): void => {
      this.commands.push(line);
      spawnSync('sh', ['-c', line], { cwd: directory, env: { PATH: process.env.PATH, LAB: directory } });
    };
    const firstOf = async (id: string) => Number((await this.#lab.get(id)).files.v?.split(' ')[2]);
    shell('cd job && mkdir ckpt out && X=local sh run.sh; rm -r out');
    const local = this.#model.files.version;
    this.#edit(0);
    const id = `l${this.commands.length}`;
    const { said } = await this.#type(['submit', '--id', id, ...SWEEP]);
    expect(await firstOf(id)).toBe(local);
    expect(said, 'A task resumes from a local checkpoint without a word').toContain('ckpt/first');
    await this.#type(['run', '--detach', '--id', `${id}r`, ...SWEEP]);
    expect((await this.#type(['run', '--attach', `${id}r`])).code).toBe(0);
    expect(filesIn(join(directory, 'synkti-results', `${id}r`))).toEqual((await this.#lab.get(`${id}r`)).files);
    expect(await firstOf(`${id}r`), 'run sends a local checkpoint').toBe(local + 1);
    const { err, advice } = await this.#type(['submit', '--id', `${id}b`, '--continue', id, ...SWEEP]);
    for (const [line] of err.matchAll(/^ {2}(?!synkti).+/gm)) shell(line);
    await this.#type(advice.at(-1) ?? []);
    expect(await firstOf(`${id}b`), 'The advice does not start from the beginning').toBe(local + 1);
    shell('rm -r job/ckpt job/.synktiignore');
  }

  #fix(): Promise<void> {
    this.#edit(0.1);
    return this.#submit();
  }

  async #continue(): Promise<void> {
    this.#edit(0.1);
    const old = pick(this.#rng, [...this.#model.sweeps.keys()]) ?? '';
    const more = pick(this.#rng, [[], [], ['--from-start'], ['--array', '0-1']]) ?? [];
    this.#setUnlucky(chance(this.#rng, 0.3) ? ['b'] : []);
    await this.#submit(`c${this.commands.length}`, '--continue', old, ...more);
    this.#setUnlucky([]);
  }

  #setUnlucky(values: readonly string[]): void {
    this.#model.unlucky = values;
    this.#lab.write({ unlucky: values.join('\n') }, '.');
  }

  #retry(): Promise<void> {
    return this.#run(['tasks', 'retry', this.#id, ...(chance(this.#rng, 0.3) ? ['--from-start'] : [])]);
  }

  async #cancel(): Promise<void> {
    this.#model.isHolding = true;
    this.#lab.write({ hold: '' }, '.');
    await this.#fix();
    await this.#look();
    await this.#run(['tasks', 'cancel', this.#id]);
    this.#model.isHolding = false;
    this.#lab.write({ hold: null }, '.');
  }

  /** Both ways into a running task show the same file. The later checks show that they have changed no result. */
  async #look(): Promise<void> {
    const { id } = [...this.#tasks.values()].find(({ state }) => state === 'running') ?? {};
    if (id === undefined) return;
    const { code, out } = await this.#type(['tasks', 'exec', id, '--', 'cat', 'version']);
    expect([code, (await this.#lab.get(id, '--live', 'version')).files.version]).toEqual([0, out]);
  }

  /** A new value of X keeps the indexes of the others, and one of Y moves them. */
  #grow(): Promise<void> {
    const { X, Y } = this.#values;
    if (X.length * (Y.length + 1) <= MAX_COMBINATIONS && chance(this.#rng, 0.4)) Y.push(String(Y.length + 1));
    else if ((X.length + 1) * Y.length <= MAX_COMBINATIONS) X.push(`x${X.length}`);
    return this.#submit();
  }

  #sum(): Promise<void> {
    return this.#run(['submit', '--id', `sum-of-${this.#id}`, '--data', `task:${this.#id}`, ...SUM]);
  }

  /** Runs a command, and waits for its tasks. */
  async #type(words: readonly string[], depth = 0): Promise<Ran> {
    this.commands.push(`${'  '.repeat(depth)}synkti ${words.join(' ')}`);
    const ran = await this.#lab.synkti(...words);
    const { isHolding } = this.#model;
    // The leases of the lab are long, so the node learns of a cancellation only when the program ends.
    if (isHolding && words[1] === 'cancel' && words[2] === this.#id) this.#lab.write({ hold: null }, '.');
    this.#tasks = await this.#lab.settle(
      ({ lease }) => isHolding && lease?.state === 'held' && lease.checkpoint !== null,
    );
    return ran;
  }

  /** Runs a command, and then those that it prints. Of several ways to submit, the user takes one. */
  async #run(words: readonly string[], depth = 0): Promise<void> {
    const { isHolding, sweeps, isOutdated } = this.#model;
    const repeatsResults =
      words[1] === 'retry' &&
      words.includes('--from-start') &&
      words.some((id) => [...(sweeps.get(id)?.members.values() ?? [])].some(isOutdated));
    // A waiting task does not wait for a step that is repeated, so Synkti tells users to cancel it.
    const stuck = [...this.#tasks.values()].filter(isStuck).map(({ id }) => id);
    if (repeatsResults && stuck.length > 0) await this.#type(['tasks', 'cancel', ...stuck], depth);
    const { code, said, advice } = await this.#type(words, depth);
    if (depth > 0) expect(code, `Synkti refuses its own advice: ${said}`).not.toBe(2);
    if (code === 0) this.#model.apply(words);
    if (code === 0 && words.includes('--each')) this.#id = words[words.indexOf('--id') + 1] ?? '';
    if (code === 0 && words.includes('--continue')) {
      this.#history.push(words);
      this.#checkContinuation(words, said);
    }
    await this.#checkSuccessors();
    if (depth >= MAX_ADVICE_DEPTH) return;
    const submissions = advice.filter(([verb]) => verb === 'submit');
    const chosen = chance(this.#rng, 0.7) ? submissions.find(keepsWork) : undefined;
    const others = isHolding ? [] : advice.filter(([verb]) => verb !== 'submit');
    for (const next of [...[chosen ?? submissions.at(-1) ?? []].filter(({ length }) => length > 0), ...others]) {
      await this.#run(next, depth + 1);
    }
  }

  /** Each fact must be named if it is true, and only then. */
  #checkContinuation(words: readonly string[], said: string): void {
    const { sweeps, successors, isOutdated, files } = this.#model;
    const [name = ''] = flagValues(words, '--continue');
    const membersOf = (id: string) => [...(sweeps.get(id)?.members.values() ?? [])];
    const check = (fact: string, pattern: string, isTrue: boolean): void =>
      expect(new RegExp(pattern).test(said), `${fact}: ${said}`).toBe(isTrue);
    // The saved work can come from a sweep before the named one.
    const chain = [name];
    for (const id of chain) chain.push(...[sweeps.get(id)?.continues ?? []].flat());
    const checkDifference = (fact: string, pattern: string, differs: (old: Member) => boolean): void => {
      if (membersOf(name).some(differs)) check(fact, pattern, true);
      else if (!chain.flatMap(membersOf).some(differs)) check(fact, pattern, false);
    };
    for (const option of Object.keys(OPTIONAL)) {
      checkDifference(
        'Another option',
        // An advised command repeats the flags.
        `(?<!--env |--)${option}`,
        ({ options }) => options.includes(option) !== optionsIn(words).includes(option),
      );
    }
    checkDifference('Other data', '/data@|another version', (old) => old.files.data !== files.data);
    check('An outdated member', 'ran before the last run of prep', membersOf(this.#id).some(isOutdated));
    check(
      'Newer work',
      `has already continued ${name}`,
      [...sweeps].some(([id, { continues }]) => id !== this.#id && continues === name),
    );
    check(
      'A waiting successor',
      'still wait',
      [...successors].some(([id, { sweep }]) => chain.includes(sweep) && this.#tasks.get(id)?.state === 'waiting'),
    );
  }

  async #checkSweep(id: string): Promise<void> {
    const members = [...(this.#model.sweeps.get(id)?.members ?? [])];
    const { files, said } = await this.#lab.get(id);
    const results = members.flatMap(([index, { result }]) => (result === null ? [] : [[`${index}/v`, result]]));
    expect(files, `The results of ${id}`).toEqual(Object.fromEntries(results));
    const bucket = ['--bucket', this.#lab.bucket.store.bucket];
    const { out } = await this.#lab.synkti(
      'tasks',
      'list',
      id,
      '--mine',
      '--sort',
      'task',
      '--state',
      'done',
      ...bucket,
    );
    const done = members.flatMap(([index, { result }]) => (result === null ? [] : `${id}-${index}`));
    expect(out.match(/^[\w-]+(?=\S* +done)/gm) ?? [], `The list of ${id}`).toEqual(done.sort());
    const isOld = members.some(([, { isCarried }]) => isCarried);
    expect(said.includes('ran with the old files'), `The download of ${id} says: ${said}`).toBe(isOld);
  }

  async #checkSuccessors(): Promise<void> {
    for (const [id, { sweep, indexes }] of this.#model.successors) {
      const { state, key = '' } = this.#tasks.get(id) ?? {};
      const { size = 0, members } = this.#model.sweeps.get(sweep) ?? {};
      const inputs = indexes.flatMap((index) => members?.get(index) ?? []);
      if (this.#checkedRuns.has(key)) continue;
      if (state !== 'canceled')
        expect(state === 'done', `${id} is ${state}`).toBe(inputs.every(({ result }) => result !== null));
      if (state !== 'done') continue;
      this.#checkedRuns.add(key);
      expect((await this.#lab.get(id)).files).toEqual({
        all: inputs
          .map(({ result }) => result)
          .sort()
          .join(''),
      });
      const { said } = await this.#lab.synkti('tasks', 'logs', id);
      const claim = `${id} has read ${inputs.length} of ${size} results, and its log says: ${said}`;
      expect(said.includes('gives only'), claim).toBe(inputs.length < size);
      expect(said.includes('ran with the old files'), claim).toBe(inputs.some(({ isCarried }) => isCarried));
    }
  }
}

const keepsWork = (words: readonly string[]): boolean => words.includes('--continue') || words.includes('--array');
