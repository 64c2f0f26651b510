/**
 * Plays a random day of a researcher, who follows the commands that Synkti prints. After each step, every result that
 * is done must equal the model's, or Synkti must have said which old or partial input it has used.
 */
import { expect } from 'vitest';
import type { TaskView } from '../../aws/tasks/view.js';
import { chance, pick, seededRng } from '../../core/rng.js';
import type { Rng } from '../../core/time.js';
import { type Lab, MARK } from './lab.js';
import { Model } from './model.js';

const PROGRAM = `[ -e ckpt/first ] || { cat version > ckpt/first; sleep 0.05; ${MARK}; }
while [ -e "$LAB/hold" ]; do sleep 0.05; done
! grep -qx "$X" broken "$LAB/unlucky" || exit 3
echo "$X $Y $(cat ckpt/first) $(cat version) $(cat data/*) \${TOKEN##*-}" > out/v`;
const SWEEP = [
  ...'--workdir job --data job/data --secret TOKEN --checkpoint ckpt --checkpoint-interval none'.split(' '),
  ...'--output out --retries 0 -- sh run.sh'.split(' '),
];
/** The program prints only the version that follows this text. */
const SECRET = 'the-hidden-part-';
const SUM = ['--output', 'out', '--', 'sh', '-c', 'cat "$SYNKTI_DATA_DIR"/0/*/v | sort > out/all'];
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
  readonly #checkedRuns = new Set<string>();

  constructor(lab: Lab, seed: number) {
    this.#lab = lab;
    this.#rng = seededRng(seed);
  }

  async play(steps: number): Promise<void> {
    this.#lab.write({ 'run.sh': PROGRAM, '.gitignore': 'data/' });
    this.#editData();
    await this.#setSecret();
    this.#lab.write({ unlucky: '' }, '.');
    this.#edit(0.4);
    this.#lab.startNode();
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
    this.#lab.write({ data: null, [`data/part-${data}`]: String(data) });
    this.commands.push(`# version ${data} of the data`);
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

  #submit(id = this.#id, ...flags: string[]): Promise<void> {
    const each = Object.entries(this.#values).flatMap(([name, values]) => ['--each', `${name}=${values}`]);
    return this.#run(['submit', '--id', id, ...flags, ...each, ...SWEEP]);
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
    await this.#run(['tasks', 'cancel', this.#id]);
    this.#model.isHolding = false;
    this.#lab.write({ hold: null }, '.');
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

  /** Runs a command, and then those that it prints. Of several ways to submit, the user takes one. */
  async #run(words: readonly string[], depth = 0): Promise<void> {
    this.commands.push(`${'  '.repeat(depth)}synkti ${words.join(' ')}`);
    const { code, said, advice } = await this.#lab.synkti(...words);
    if (depth > 0) expect(code, `Synkti refuses its own advice: ${said}`).not.toBe(2);
    if (code === 0) this.#model.apply(words);
    if (code === 0 && words.includes('--each')) this.#id = words[words.indexOf('--id') + 1] ?? '';
    const { isHolding } = this.#model;
    this.#tasks = await this.#lab.settle(
      ({ lease }) => isHolding && lease?.state === 'held' && lease.checkpoint !== null,
    );
    await this.#checkSuccessors();
    if (depth >= MAX_ADVICE_DEPTH) return;
    const submissions = advice.filter(([verb]) => verb === 'submit');
    const chosen = chance(this.#rng, 0.7) ? submissions.find(keepsWork) : undefined;
    const others = isHolding ? [] : advice.filter(([verb]) => verb !== 'submit');
    for (const next of [...[chosen ?? submissions.at(-1) ?? []].filter(({ length }) => length > 0), ...others]) {
      await this.#run(next, depth + 1);
    }
  }

  async #checkSweep(id: string): Promise<void> {
    const members = [...(this.#model.sweeps.get(id)?.members ?? [])];
    const { files, said } = await this.#lab.get(id);
    const results = members.flatMap(([index, { result }]) => (result === null ? [] : [[`${index}/v`, result]]));
    expect(files, `The results of ${id}`).toEqual(Object.fromEntries(results));
    const isOld = members.some(([, { isCarried }]) => isCarried);
    expect(said.includes('ran with the old files'), `The download of ${id} says: ${said}`).toBe(isOld);
  }

  async #checkSuccessors(): Promise<void> {
    for (const [id, { sweep, indexes }] of this.#model.successors) {
      const { state, key = '' } = this.#tasks.get(id) ?? {};
      const { size = 0, members } = this.#model.sweeps.get(sweep) ?? {};
      const inputs = indexes.flatMap((index) => members?.get(index) ?? []);
      if (state !== 'canceled')
        expect(state === 'done', `${id} is ${state}`).toBe(inputs.every(({ result }) => result !== null));
      if (state !== 'done' || this.#checkedRuns.has(key)) continue;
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
