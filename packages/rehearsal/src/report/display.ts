/** Shows a run in the terminal and, with `--ui`, on the live page. */
import type { AwsEmulator } from '@synkti/emulator';
import type { Look } from '../answers.ts';
import type { RunningTraffic } from '../service/traffic.ts';
import type { StackRun } from '../stack/stack-run.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import type { LivePage } from '../ui/live-page.ts';
import type { Screen } from './screen.ts';

const REFRESH_MS = 250;

export class Display {
  readonly #screen: Screen;
  readonly bornMs = Date.now();
  /** Start of the scenario. Until then, the start of the program. */
  startedMs = this.bornMs;
  page: LivePage | null = null;
  traffic: RunningTraffic | null = null;
  tasks: TaskRun | null = null;
  stack: StackRun | null = null;
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  get isBooting(): boolean {
    return this.startedMs === this.bornMs;
  }

  /** Prints one line. */
  readonly note = (text: string, atMs = Date.now()): void => {
    if (this.#isOver) return;
    this.#screen.line(text, atMs - this.startedMs, this.isBooting);
    this.page?.line(text, atMs - this.startedMs, this.isBooting);
  };

  /** Prints a line that stays visible. */
  pin(text: string): void {
    const afterMs = Date.now() - this.bornMs;
    this.#screen.pin(text, afterMs);
    this.page?.line(text, afterMs, true);
  }

  /** The scenario begins. */
  start(): void {
    this.startedMs = Date.now();
  }

  /** Shows the cluster several times per second. */
  follow(cloud: AwsEmulator, look: Look): void {
    this.#timer = setInterval(() => {
      if (!this.isBooting && this.tasks?.over === false) this.tasks.progress();
      const view = look();
      const stats = {
        nowMs: Date.now(),
        startedMs: this.startedMs,
        boot: this.isBooting,
        traffic: this.traffic?.counts() ?? null,
        tasks: this.tasks?.counts ?? null,
        requests: requestsByNode(cloud),
      };
      this.#screen.refresh(view, stats);
      this.page?.refresh(view, stats);
    }, REFRESH_MS);
  }

  /** Keeps the last state of the cluster on the screen. */
  freeze(): void {
    clearInterval(this.#timer);
  }

  /** Removes the live part. Other lines can follow. */
  rest(): void {
    this.#screen.close();
    this.page?.close(!this.#isOver);
  }

  /** Shows nothing more. */
  stop(): void {
    this.freeze();
    this.#isOver = true;
    this.rest();
  }
}

function requestsByNode(cloud: AwsEmulator): Map<string, number> {
  const requests = new Map<string, number>();
  for (const listener of cloud.elb.balancers().flatMap(({ listeners }) => listeners)) {
    for (const [id, count] of listener.requests) requests.set(id, (requests.get(id) ?? 0) + count);
  }
  return requests;
}
