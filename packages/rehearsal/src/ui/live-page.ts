/** The live page of a rehearsal, with controls. The terminal shows the same run. */

import { incidentsOf } from '@synkti/client/checks';
import { type ClusterView, healthySlots, type NodeRow } from '@synkti/client/view';
import { SECOND_MS } from '@synkti/core/units';
import type { AwsEmulator } from '@synkti/emulator';
import {
  issueCards,
  type LogLine,
  MAX_INCIDENTS,
  MAX_LINES,
  nodeCards,
  openPageServer,
  type PageServer,
  type Picture,
  type PictureParts,
  type Stage,
  zonesOf,
} from '@synkti/live-page';
import { isNoticed, type Look } from '../answers.ts';
import type { Recorder } from '../checks/recorder.ts';
import { PAGES_PORT } from '../node/boot.ts';
import type { Screen, Stats } from '../report/screen.ts';
import type { Player } from '../scenario/player.ts';
import type { Settings } from '../settings.ts';
import { isShortened } from '../timings.ts';
import { PageActions } from './actions.ts';
import { incidentCard } from './incident-card.ts';
import { Peek } from './peek.ts';
import { Samples } from './samples.ts';
import { RehearsedTasks } from './tasks.ts';

interface PageTools {
  readonly settings: Settings;
  readonly cloud: AwsEmulator;
  readonly look: Look;
  readonly recorder: Recorder;
  readonly player: Player;
  /** p99 latency of the last second, in ms. */
  readonly p99Ms: () => number | null;
}

type RehearsalStage = Exclude<Stage, 'live' | 'trouble'>;

export class LivePage implements Pick<Screen, 'line' | 'refresh'> {
  readonly #tools: PageTools;
  readonly #acts: PageActions;
  readonly #peek: Peek;
  readonly #tasks: RehearsedTasks;
  readonly #lines: LogLine[] = [];
  #server: PageServer | null = null;
  #stage: RehearsalStage = 'booting';
  #shown: Picture;
  #samples: Samples | null = null;
  #traffic: PictureParts['traffic'] = null;
  /** Time of the last update of the numbers that change with each request. */
  #countedMs = 0;
  #incidents: { atMs: number; events: number; cards: PictureParts['incidents'] } = { atMs: 0, events: 0, cards: [] };
  #endAsked = false;
  #line = 0;

  private constructor(tools: PageTools) {
    this.#tools = tools;
    const { settings, cloud, look, player } = tools;
    this.#tasks = new RehearsedTasks(cloud.s3, settings.location.pools);
    this.#acts = new PageActions({
      look,
      zones: settings.location.zones,
      play: (act) => player.play(act),
      hang: (row) => this.#hang(row),
      end: () => {
        this.#endAsked = true;
        this.#stage = 'over';
      },
      closed: () =>
        this.#stage === 'booting'
          ? 'The cluster is still starting.'
          : this.#endAsked
            ? 'The scenario was already stopped.'
            : null,
    });
    this.#peek = new Peek(() => {
      const rows = new Map(look()?.nodes.map((row) => [row.node.instanceId, row]));
      return cloud.instances().flatMap(({ instanceId, insideIp, localPorts }) => {
        const row = rows.get(instanceId);
        if (row?.node.state !== 'running') return [];
        return [
          { instanceId, address: `${insideIp}:${localPorts[PAGES_PORT] ?? PAGES_PORT}`, draining: isNoticed(row) },
        ];
      });
    });
    this.#shown = this.#picture(look(), Date.now(), { requests: new Map() });
  }

  /** Rejects when no port is available. */
  static async open(tools: PageTools): Promise<LivePage> {
    const page = new LivePage(tools);
    page.#server = await openPageServer({
      act: (body) => page.#acts.perform(body),
      first: page.#shown,
      tasks: { answers: page.#tasks, flags: { endpoint: tools.cloud.endpoint } },
    });
    return page;
  }

  get url(): string {
    return this.#server?.url ?? '';
  }

  /** Resolves when the user ends the rehearsal. */
  get endAsked(): boolean {
    return this.#endAsked;
  }

  /** Called when the script is complete and the user can continue. */
  waits(): void {
    if (!this.#endAsked) this.#stage = 'waiting';
  }

  line(text: string, atMs: number, boot: boolean): void {
    this.#line++;
    const act = text.startsWith('>> ');
    const stamp = `${boot ? 'boot ' : ''}${(atMs / 1_000).toFixed(1)} s`;
    this.#lines.unshift({ n: this.#line, stamp, text: act ? text.slice(3) : text, act });
    if (this.#lines.length > MAX_LINES) this.#lines.pop();
  }

  refresh(view: ClusterView | null, stats: Stats): void {
    const { nowMs, startedMs, boot, traffic } = stats;
    if (!boot && this.#stage === 'booting') this.#stage = 'playing';
    // The axis starts again with the scenario.
    if (this.#samples?.zeroMs !== startedMs) this.#samples = new Samples(startedMs);
    if (this.#samples.sample(nowMs, traffic, healthySlots(view))) {
      this.#countedMs = nowMs;
      if (traffic !== null) {
        this.#traffic = { ...traffic, rate: this.#samples.rate, p99Ms: this.#tools.p99Ms() };
      }
    }
    this.#shown = this.#picture(view, nowMs, stats);
    this.#server?.show(this.#shown);
  }

  /** Called after traffic and updates have stopped. @param isHeld true if `--keep` keeps the cluster running */
  close(isHeld: boolean): void {
    this.#stage = 'over';
    const head = { ...this.#shown.parts.head, stage: this.#stage, stageText: isHeld ? HELD : STAGES.over };
    this.#shown = { ...this.#shown, parts: { ...this.#shown.parts, head } };
    this.#server?.show(this.#shown);
  }

  async end(): Promise<void> {
    this.#peek.close();
    const server = this.#server;
    this.#server = null;
    await server?.close('The rehearsal has ended. See the terminal.');
  }

  #picture(view: ClusterView | null, nowMs: number, stats: Pick<Stats, 'requests'>): Picture {
    // Round the traffic per node, because every number would otherwise change with each update.
    const fresh = nowMs === this.#countedMs;
    const requests = fresh
      ? stats.requests
      : new Map(this.#shown?.nodes.map((node) => [node.id, node.requests ?? 0] as const) ?? []);
    const seenBy = this.#peek.seenBy();
    const cards = view === null ? [] : nodeCards(view);
    return {
      nowMs,
      nodes: cards.map((card) => ({
        ...card,
        seenBy: seenBy.get(card.id) ?? null,
        requests: requests.get(card.id) ?? 0,
      })),
      parts: {
        head: this.#head(view),
        zones:
          view === null
            ? []
            : zonesOf(view, cards).map((zone) => ({ ...zone, reclaimed: this.#acts.reclaimed.has(zone.name) })),
        traffic: this.#traffic,
        axis: this.#samples?.axis ?? null,
        ...this.#tasks.partsFor(view, (this.#server?.watchers() ?? 0) > 0),
        issues: this.#outage(view),
        incidents: this.#incidentCards(nowMs),
        lines: [...this.#lines],
      },
    };
  }

  #head(view: ClusterView | null): PictureParts['head'] {
    const { settings } = this.#tools;
    return {
      title: settings.scenario.title,
      stage: this.#stage,
      stageText: STAGES[this.#stage],
      desired: view?.spec.desired ?? settings.nodes,
      serving: healthySlots(view),
      spot: view?.spot ?? 0,
      onDemand: view?.onDemand ?? 0,
      partitioned: view?.nodes.some(({ node }) => node.hidden?.isDisconnected === true) ?? false,
      acts: true,
      commands: [],
      figures: [
        {
          name: isShortened(settings.timings) ? 'emulated AWS, shortened times' : 'emulated AWS, real times',
          value: `${settings.timings.noticeMs / 1_000} s notice`,
          note: settings.timings.noticeMs === 120_000 ? '' : '120 s on AWS',
          bad: false,
        },
      ],
    };
  }

  /** The timeline explains lost nodes, so this lists only what is wrong with nodes that run. */
  #outage(view: ClusterView | null): PictureParts['issues'] {
    if (view === null || this.#stage === 'booting') return null;
    const issues = view.issues.filter(({ level, nodes }) => level === 'down' && nodes.length > 0);
    const { endpoint } = this.#tools.cloud;
    return issues.length === 0 ? null : issueCards({ ...view, issues }, view.nodes.length, { endpoint });
  }

  /** Updated after new events, at most once per second. */
  #incidentCards(nowMs: number): PictureParts['incidents'] {
    const { events } = this.#tools.recorder;
    const known = this.#incidents;
    const news = events.length + this.#peek.drainReports.size;
    if (nowMs - known.atMs < SECOND_MS || (news === known.events && this.#peek.drainReports.size === 0)) {
      return known.cards;
    }
    const reported = new Set(
      events.flatMap((event) => (event.type === 'drain-report' ? [event.drainSteps.instanceId] : [])),
    );
    const live = [...this.#peek.drainReports.values()]
      .filter(({ instanceId }) => !reported.has(instanceId))
      .map((drainSteps) => ({ type: 'drain-report', atMs: nowMs, drainSteps }) as const);
    const cards = incidentsOf({ events: [...events, ...live] })
      .slice(-MAX_INCIDENTS)
      .map((incident) => incidentCard(incident, this.#tools.settings.readiness))
      .reverse();
    this.#incidents = { atMs: nowMs, events: news, cards };
    return cards;
  }

  #hang({ node: { instanceId, slotLaunch } }: NodeRow): boolean {
    const { cloud, player } = this.#tools;
    const isRunning = cloud.instances().some((one) => one.instanceId === instanceId && one.pid !== null);
    if (!isRunning || slotLaunch === null) return false;
    player.play({ type: 'kill-agent', slots: [slotLaunch.slot] });
    return true;
  }
}

const STAGES: Readonly<Record<RehearsalStage, string>> = {
  booting: 'The cluster is starting.',
  playing: 'The scenario is running.',
  waiting: 'You control the cluster. Interrupt nodes, or stop to get the report.',
  over: 'The rehearsal is ending.',
};

const HELD = 'The terminal shows the report. The cluster keeps running until you press Ctrl-C there.';
