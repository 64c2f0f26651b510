/**
 * Fault schedules of tasks that state machines submit: the real code of the function `states`, a model of Step Functions,
 * and the nodes and faults of a story. Requests and events get lost, functions stop halfway, Step Functions sends
 * an attempt twice, and executions end early.
 */
import { answerStates, checkStates, type StateStart, type StatesParts, startState } from '@synkti/aws/tasks/states';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { StoreCall } from '@synkti/core/cloud/store-calls';
import { chance, randomBetween, randomInt, seededRng } from '@synkti/core/rng';
import { LEASES, OPEN, parseOpenKey } from '@synkti/core/tasks/queue/keys';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import type { Rng } from '@synkti/core/time';
import { Violation } from './checks/violation.ts';
import { Dice } from './story/dice.ts';
import { play } from './story/play.ts';
import { timeText } from './story/words.ts';
import { commandOf } from './world/program.ts';
import type { World } from './world/world.ts';

const STORM_MS = 90_000;
const CHECK_MS = 30_000;
const HEAL_MS = 1_500_000;
/** The function ends before nodes delete the leases of ended tasks. */
const SLOWEST_MS = 3_000;
const ATTEMPTS = 5;

/** A state of an execution, as Step Functions sees it. */
interface State {
  readonly start: Omit<StateStart, 'token' | 'retryCount'>;
  token: string;
  attempt: number;
  /** Null: the state waits. */
  end: 'Success' | 'Failure' | 'Aborted' | null;
}

export interface StatesReport {
  readonly answered: number;
  readonly refused: number;
  readonly aborted: number;
}

/** Nodes with short leases, which are lost and suspended while S3 loses requests and responses. */
function storyOf(dice: Dice): string {
  const fault = (): string =>
    dice.pick('interrupt notice=10s', 'crash', 'restart', 'freeze for=20s', 'cut-off for=15s', 'drain');
  const weather = `weather lost-calls=${dice.share(0.1)} lost-replies=${dice.share(0.2)} slow=${dice.share(0.1)} slowest=3s`;
  return [
    `cluster nodes=${dice.integer(1, 3)} tasks=${dice.integer(1, 4)} lease=9s`,
    `aws seed=${dice.seed} boot=1s`,
    ...(dice.chance(0.7) ? [`1s ${weather} for=${STORM_MS}ms`] : []),
    ...Array.from({ length: dice.integer(1, 5) }, () => `${timeText(dice.ms(3, 80))} ${fault()}`),
    `${STORM_MS}ms stop`,
  ].join('\n');
}

export async function playStates(seed: number): Promise<StatesReport> {
  const dice = new Dice(seed);
  let machines: StateMachines | undefined;
  const prepare = (world: World): void => {
    machines = new StateMachines(world, dice);
  };
  await play(storyOf(dice), { prepare });
  return (machines as StateMachines).finish();
}

class StateMachines {
  readonly world: World;
  readonly #rng: Rng;
  readonly #states: State[] = [];
  readonly #seen = new Set<string>();
  readonly #submitted = new Set<string>();
  /** The accepted answer of each token. */
  readonly #answers = new Map<string, string>();
  readonly #tokens = new Map<string, string>();
  #refused = 0;

  constructor(world: World, dice: Dice) {
    this.world = world;
    this.#rng = seededRng(`states ${dice.seed}`);
    for (let i = dice.integer(3, 10); i > 0; i--) {
      world.queue.at(dice.chance(0.6) ? 0 : dice.ms(0, 40), () => this.#enter(`t-${i}`, dice));
    }
    world.queue.every(500, () => this.#sendEvents());
    world.queue.every(CHECK_MS, () => this.#invoke((parts) => checkStates(parts, null), 1));
  }

  async finish(): Promise<StatesReport> {
    const { checks, s3 } = this.world;
    const isOver = (): boolean =>
      this.#states.every(({ end }) => end !== null) &&
      ['states/', OPEN, LEASES].every((one) => s3.under(one).length === 0);
    while (this.#nowMs < STORM_MS + HEAL_MS && !isOver()) await this.world.queue.runUntil(this.#nowMs + 10_000);
    this.#judge();
    // A run that was canceled before its submission has no record.
    for (const task of checks.leases.completed.keys())
      if (!this.#submitted.has(task)) checks.leases.completed.delete(task);
    checks.leases.checkJournals();
    const aborted = this.#states.filter(({ end }) => end === 'Aborted').length;
    return { answered: this.#answers.size, refused: this.#refused, aborted };
  }

  get #nowMs(): number {
    return this.world.queue.nowMs;
  }

  #enter(id: string, dice: Dice): void {
    const exit = dice.chance(0.15) ? dice.integer(1, 4) : 0;
    const task = {
      command: commandOf({
        workMs: dice.pick(100, 2_000, 15_000, 40_000),
        markerMs: 0,
        exit,
        deadly: false,
        graceful: true,
      }),
      priority: dice.integer(0, 9),
      retries: dice.integer(0, 2),
      ...(dice.chance(0.7) && { checkpoint: { folder: 'state', interval: '8s' } }),
    };
    const enteredTime = new Date(this.world.epochMs + this.#nowMs).toISOString();
    // Two items of a Map can be equal.
    const name = chance(this.#rng, 0.2) ? 'item' : id;
    const state: State = {
      start: { task, execution: `arn:${id.length}`, state: name, enteredTime },
      token: '',
      attempt: 0,
      end: null,
    };
    this.#states.push(state);
    this.#attempt(state);
    if (chance(this.#rng, 0.15)) this.world.queue.after(randomInt(this.#rng, 60_000), () => this.#abort(state));
  }

  /** Only a part of the execution ends, as a branch of a Parallel state, so there is no event. */
  #abort(state: State): void {
    if (state.end === null) state.end = 'Aborted';
  }

  #attempt(state: State): void {
    if (state.end !== null) return;
    const retryCount = state.attempt++;
    const token = `token-${this.#states.indexOf(state)}-${retryCount}`;
    state.token = token;
    const start: StateStart = { ...state.start, token, retryCount };
    const submit = async (parts: StatesParts): Promise<void> => {
      const { id } = await startState(parts, start);
      this.#tokens.set(token, taskKey({ id, run: retryCount + 1 }));
    };
    // Step Functions retries the state if its function fails, but not after the state got an answer.
    const failed = (error: unknown): void => {
      if (error instanceof UserError) throw error;
      const again = (): void => {
        if (state.token === token) this.#attempt(state);
      };
      this.world.queue.after(1_000 + randomInt(this.#rng, 8_000), again);
    };
    this.#invoke(submit, 1, failed);
    // The second request can come after the end of the state.
    if (chance(this.#rng, 0.2))
      this.world.queue.after(chance(this.#rng, 0.5) ? 0 : randomInt(this.#rng, 20_000), () => this.#invoke(submit, 1));
  }

  /** S3 sends an event for each journal. Some events are lost, and some arrive twice. */
  #sendEvents(): void {
    for (const key of this.world.s3.under('tasks/ended/')) {
      if (this.#seen.has(key)) continue;
      this.#seen.add(key);
      const copies = chance(this.#rng, 0.15) ? 0 : chance(this.#rng, 0.2) ? 2 : 1;
      for (let n = 0; n < copies; n++) {
        const deliver = (): void => this.#invoke((parts) => answerStates(parts, key), 3);
        this.world.queue.after(randomInt(this.#rng, 3_000), deliver);
      }
    }
  }

  /** Lambda tries an event up to three times. */
  #invoke(work: (parts: StatesParts) => Promise<unknown>, tries: number, failed = (_: unknown): void => {}): void {
    const retry = (error: unknown): void => {
      if (error instanceof Violation) throw error;
      if (tries > 1) this.world.queue.after(2_000, () => this.#invoke(work, tries - 1, failed));
      else failed(error);
    };
    this.world.queue.spawn(work(this.#parts()).catch(retry));
  }

  #parts(): StatesParts {
    const { world } = this;
    // A function can stop at any time.
    const calls = chance(this.#rng, world.weather.lostCalls) ? randomInt(this.#rng, 12) : Number.POSITIVE_INFINITY;
    let left = calls;
    const request = async <T>(act: () => T): Promise<T> => {
      const { lostCalls, lostReplies, slow } = world.weather;
      const lost = left-- <= 0 || chance(this.#rng, lostCalls);
      const delayMs = chance(this.#rng, slow) ? SLOWEST_MS : randomBetween(this.#rng, 5, 80);
      await world.queue.sleep(delayMs);
      if (lost) throw new Error('lost call');
      const value = act();
      if (chance(this.#rng, lostReplies)) throw new Error('lost reply');
      return value;
    };
    const carry = (call: StoreCall): unknown => {
      const outcome = world.s3.carryOut('cli', call);
      return outcome.ok ? outcome.value : null;
    };
    const put = (key: string, body: string, etag: string | null): boolean => {
      const open = parseOpenKey(key);
      if (open !== null) this.#submitted.add(taskKey(open));
      return carry({ op: 'put', key, body, etag }) !== null || world.s3.objects.get(key)?.body === body;
    };
    const store: Partial<QueueStore> = {
      list: (prefix) => request(() => carry({ op: 'list', prefix, after: null }) as never),
      listSome: (prefix) => request(() => carry({ op: 'list', prefix, after: null }) as never),
      get: (key) => request(() => carry({ op: 'get', key }) as never),
      create: (key, body) => request(() => put(key, body, null)),
      replace: (key, body, etag) => request(() => put(key, body, etag)),
      remove: (keys) => request(() => void carry({ op: 'delete', keys })),
      announce: async () => {},
    };
    return {
      store: store as QueueStore,
      tell: (what, token) => request(() => this.#hear(what, token)),
      copy: () => Promise.reject(new Error('no folder')),
      nowMs: () => world.epochMs + this.#nowMs,
    };
  }

  #hear(what: 'Success' | 'Failure' | 'Heartbeat', token: string): boolean {
    const state = this.#states.find((one) => one.token === token && one.end === null);
    if (state === undefined) {
      this.#refused++;
      return false;
    }
    if (what === 'Heartbeat') return true;
    if (this.#answers.has(token)) throw new Violation('Safety', `${token} gets a second answer`);
    this.#answers.set(token, what);
    // Some state machines retry failed tasks. The token is no longer valid.
    if (what === 'Failure' && state.attempt < ATTEMPTS && chance(this.#rng, 0.5)) {
      state.token = '';
      this.world.queue.after(1_000, () => this.#attempt(state));
    } else state.end = what;
    return true;
  }

  #judge(): void {
    const { s3, checks } = this.world;
    for (const { start, end, attempt } of this.#states) {
      if (end === null)
        throw new Violation('Safety', `the state ${start.state} never got an answer, after ${attempt} attempts`);
    }
    const left = ['states/', OPEN, LEASES].flatMap((prefix) => s3.under(prefix));
    if (left.length > 0) throw new Violation('Safety', `not deleted: ${left.join(', ')}`);
    for (const [token, answer] of this.#answers) {
      const task = this.#tokens.get(token);
      if (task === undefined) continue;
      const [id = '', run = ''] = task.split('.');
      // A state can get the result of any earlier attempt, if Step Functions did not see that the submission succeeded.
      const ends = Array.from(
        { length: Number(run) },
        (_, n) => checks.leases.completed.get(`${id}.${Number(run) - n}`)?.state,
      );
      const isRight = answer === 'Success' ? ends.includes('done') : ends[0] !== 'done';
      if (!isRight) throw new Violation('Safety', `the state of ${task} got ${answer}, but the task is ${ends[0]}`);
    }
    for (const task of this.#submitted)
      if (!checks.leases.completed.has(task)) throw new Violation('Progress', `${task} has not ended`);
  }
}
