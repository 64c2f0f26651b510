import { reasonText } from '@synkti/core/scaling/text';
import type { Spec } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import type { AwsEmulator, EmulatorEvent, RunningEmulator } from '@synkti/emulator';
import { createLook, type Look } from '../answers.ts';
import type { Bundles } from '../bundles.ts';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { Recorder } from '../checks/recorder.ts';
import { SizeWatch } from '../checks/size-watch.ts';
import { checkSharedAddress } from '../node/addresses.ts';
import { Player } from '../scenario/player.ts';
import type { Settings } from '../settings.ts';
import { defaultStack } from '../stack/default-stack.ts';
import type { DeployedStack } from '../stack/settings.ts';
import { openCloud } from '../stage.ts';
import { criuProblemIn } from '../tasks/criu.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { LivePage } from '../ui/live-page.ts';
import { describeEvent } from './describe.ts';
import { Display } from './display.ts';
import type { RunFigures } from './figures.ts';
import { exportLines, type Screen } from './screen.ts';

/** Data that `--keep` shows while the emulator runs. */
export interface HeldOpen {
  readonly cloud: AwsEmulator;
  /** Null: no workload serves requests. */
  readonly url: string | null;
  readonly spec: Spec;
  /** True if the scenario has deleted the stack, so that only the emulator is left. */
  readonly isDeleted: boolean;
}

export interface RunOptions {
  readonly settings: Settings;
  readonly bundles: Bundles;
  readonly screen: Screen;
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
  /** True if another run needs the synthesized files of the stack. */
  readonly keepsStack?: boolean;
  /** Called when the scenario starts. The function that it returns is called at the end, while the bucket still exists. */
  readonly observe?: (session: Session, tasks: TaskRun) => (timeline: RehearsalTimeline) => Promise<void>;
  /** With `--keep`: called with the timeline before everything stops. */
  readonly hold: (held: HeldOpen, timeline: RehearsalTimeline, figures: RunFigures) => Promise<void>;
}

/** What one ready node does, and what several do. */
export const READY_TEXT = {
  target: ['serves', 'serve'],
  tasks: ['polls for tasks', 'poll for tasks'],
  tag: ['is ready', 'are ready'],
} as const;

/** The emulator, and everything that observes a run or acts on it. */
export interface Session extends RunOptions {
  readonly stack: DeployedStack;
  readonly cloud: RunningEmulator;
  readonly recorder: Recorder;
  readonly sizes: SizeWatch;
  readonly look: Look;
  readonly player: Player;
  readonly display: Display;
  /** Functions that receive the events of the emulator. */
  readonly listeners: ((event: EmulatorEvent) => void)[];
  /** One sentence for each node on which CRIU does not work. */
  readonly criuProblems: readonly string[];
  /** Adds a function that releases something at the end. The newest runs first. */
  readonly atEnd: (close: () => unknown) => void;
}

export async function openSession(options: RunOptions, atEnd: Session['atEnd']): Promise<Session> {
  const { settings, bundles } = options;
  const stack = settings.stack ?? defaultStack(bundles.stack, settings);
  const { cluster } = stack.cluster;
  const display = new Display(options.screen);
  const recorder = new Recorder(cluster, settings.readiness, settings.tasks !== null);
  const hung = new Set<string>();
  recorder.onEvent((event) => {
    if (event.type === 'agent-dead') hung.add(event.instanceId);
    const text = describeEvent(event, recorder.events, READY_TEXT[settings.readiness][0]);
    if (text !== null) display.note(text, event.atMs);
  });
  recorder.onLaunchFailure(({ text }) => display.note(text));
  const sizes = new SizeWatch(settings.nodes);
  const criuProblems: string[] = [];
  const listeners: Session['listeners'] = [
    (event) => recorder.observe(event),
    (event) => {
      const problem = criuProblemIn(event);
      if (problem === null) return;
      criuProblems.push(problem);
      display.note(problem);
    },
    (event) => {
      const isEdit = event.type === 'call' && event.call.action === 'PutParameter';
      if (isEdit && event.call.principal?.kind === 'user') display.stack?.readSpec(sizes.last);
    },
    (event) => {
      if (!sizes.observe(event) || sizes.last === null) return;
      display.stack?.resize(sizes.last);
      const { change, desired: now } = sizes.last;
      if (sizes.changes.at(-1) === sizes.last)
        display.note(`the cluster scales from ${change.from} to ${countText(now, 'node')}, ${reasonText(change)}`);
    },
  ];
  const cloud = await openCloud(settings, stack, bundles, (event) => {
    for (const listener of listeners) listener(event);
  });
  atEnd(() => cloud.stop());
  const limits = cloud.sharesAddress ? checkSharedAddress(settings) : null;
  if (limits !== null) options.screen.print(limits);
  const read = createLook(cloud, cluster, hung, () => sizes.last);
  const look: Look = () => {
    const view = read();
    recorder.see(view);
    return view;
  };
  const player = new Player(cloud, look, recorder);
  player.hidesNotices = settings.ignoresNotices;
  display.follow(cloud, look);
  atEnd(() => display.page?.end());
  atEnd(() => display.stop());
  if (settings.ui) {
    const p99Ms = (): number | null => display.traffic?.recentP99Ms() ?? null;
    display.page = await LivePage.open({ settings, cloud, look, recorder, player, p99Ms });
    // The page must not list its own address, whose token controls the cluster.
    options.screen.pin(`page: ${display.page.url}`, Date.now() - display.bornMs);
  }
  if (settings.keep) display.pin(`AWS endpoint: ${cloud.endpoint}`);
  // With a page, the report and its commands follow only when the user ends the rehearsal.
  if (settings.keep && settings.ui) options.screen.print(exportLines(cloud, settings.boot !== null).join('\n'));
  return { ...options, stack, cloud, recorder, sizes, look, player, display, listeners, criuProblems, atEnd };
}
