/** What a researcher's commands must give. It knows the program of the player and the manual, and no code of Synkti. */

export interface Files {
  readonly version: number;
  /** The version of the local data. A task reads that of its submission, whenever it runs. */
  readonly data: number;
  /** The values of X for which the program has a bug. */
  readonly broken: readonly string[];
}

export interface Member {
  /** The values of X and Y. */
  readonly values: string;
  readonly files: Files;
  /** The version that began the saved work, or null if there is none. */
  first: number | null;
  /** It is null unless the member is done. */
  result: string | null;
  isCarried: boolean;
  /** The run of the predecessor from which the result comes. */
  input: number;
  /** The optional flags of its submission, by the names that Synkti has for them. */
  readonly options: readonly string[];
}

export interface Sweep {
  /** The number of combinations that the user has named. */
  size: number;
  readonly continues: string | undefined;
  readonly members: Map<number, Member>;
}

export const flagValues = (words: readonly string[], flag: string): string[] =>
  words.filter((_, index) => words[index - 1] === flag);

/** The flags that the researcher sometimes forgets. */
export const OPTIONAL = { RATE: ['--env', 'RATE'], timeLimit: ['--time-limit', '1h'], priority: ['--priority', '7'] };

export const optionsIn = (words: readonly string[]): string[] =>
  Object.entries(OPTIONAL).flatMap(([name, [flag = '']]) => (words.includes(flag) ? name : []));

export class Model {
  /** The last run of `prep`, which all sweeps read. */
  input = 1;
  files: Files = { version: 1, data: 0, broken: [] };
  /** The version of the secret, or null while it is deleted. Each execution reads the current one. */
  secret: number | null = null;
  /** The values of X that fail at the moment, whatever the files are. */
  unlucky: readonly string[] = [];
  /** While this is true, programs wait after their checkpoint, until the user cancels them. */
  isHolding = false;
  readonly sweeps = new Map<string, Sweep>();
  /** The sweep that each successor reads, and the indexes that it had at the successor's submission. */
  readonly successors = new Map<string, { readonly sweep: string; readonly indexes: readonly number[] }>();

  /** Takes a command that Synkti has accepted. */
  apply(words: readonly string[]): void {
    const [id = ''] = flagValues(words, '--id');
    const data = flagValues(words, '--data').find((value) => value.startsWith('task:') && value !== 'task:prep');
    if (words[0] === 'submit' && data !== undefined) {
      const sweep = data.replace('task:', '');
      this.successors.set(id, { sweep, indexes: [...(this.sweeps.get(sweep)?.members.keys() ?? [])] });
    } else if (words[0] === 'submit') this.#submit(id, words);
    else if (words[1] === 'retry') for (const name of words.slice(2)) this.#retry(name, words.includes('--from-start'));
  }

  readonly isOutdated = ({ result, input }: Member): boolean => result !== null && input < this.input;

  #submit(id: string, words: readonly string[]): void {
    const [xs = [], ys = []] = flagValues(words, '--each').map((text) => text.slice(2).split(','));
    const combinations = xs.flatMap((x) => ys.map((y) => `${x} ${y}`));
    const ranges = flagValues(words, '--array')[0]
      ?.split(',')
      .map((range) => range.split('-').map(Number));
    const [continues] = flagValues(words, '--continue');
    const old = this.sweeps.get(continues ?? '');
    const sweep = this.sweeps.get(id) ?? { size: 0, continues, members: new Map() };
    sweep.size = Math.max(sweep.size, combinations.length);
    this.sweeps.set(id, sweep);
    for (const [index, values] of combinations.entries()) {
      const isSelected = ranges?.some(([from = 0, to = from]) => from <= index && index <= to) ?? true;
      if (!isSelected || sweep.members.has(index)) continue;
      const source = [...(old?.members.values() ?? [])].find((member) => member.values === values);
      const first = words.includes('--from-start') ? null : (source?.first ?? null);
      const member = {
        values,
        files: this.files,
        first,
        result: source?.result ?? null,
        input: source?.input ?? 0,
        options: optionsIn(words),
        isCarried: source?.result != null,
      };
      sweep.members.set(index, member);
      if (member.result === null) this.#run(member);
    }
  }

  #retry(name: string, fromStart: boolean): void {
    const [, id = '', index] = /^(.*?)(?:-(\d+))?$/.exec(name) ?? [];
    for (const [own, member] of this.sweeps.get(id)?.members ?? []) {
      const isDue = member.result === null || (fromStart && this.isOutdated(member));
      if (!isDue || (index !== undefined && Number(index) !== own)) continue;
      if (fromStart) Object.assign(member, { first: null, result: null, isCarried: false });
      this.#run(member);
    }
  }

  #run(member: Member): void {
    const { version, data, broken } = member.files;
    // Without its secret, the program does not start, and so saves nothing.
    if (this.secret === null) return;
    member.first ??= version;
    member.input = this.input;
    const fails = this.isHolding || [...broken, ...this.unlucky].some((x) => member.values.startsWith(`${x} `));
    member.result = fails
      ? null
      : `${member.values} ${member.first} ${version} ${data} ${data} ${this.input} ${this.secret}\n`;
  }
}
