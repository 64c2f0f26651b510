/**
 * The alarms of CloudWatch. It evaluates each metric alarm once a minute, over periods that end with that minute, and each
 * composite alarm after that.
 */
import { MINUTE_MS } from '@synkti/core/units';
import type { Run } from '../run.ts';
import { type AlarmSettings, type CompositeSettings, type Watch, watchOf } from './alarm.ts';
import { type AlarmState, EXTRA_PERIODS, stateOf } from './evaluation.ts';
import { parseRule, type Rule } from './rule.ts';
import type { Samples } from './samples.ts';

interface Status {
  readonly AlarmName: string;
  readonly AlarmArn: string;
  readonly AlarmConfigurationUpdatedTimestamp: Date;
  readonly StateValue: AlarmState;
  readonly StateReason: string;
  readonly StateUpdatedTimestamp: Date;
  readonly StateTransitionedTimestamp: Date;
}

/** An alarm as DescribeAlarms returns it. */
export type Alarm = Status & (AlarmSettings | CompositeSettings);

export const typeOf = (alarm: Alarm): 'MetricAlarm' | 'CompositeAlarm' =>
  'AlarmRule' in alarm ? 'CompositeAlarm' : 'MetricAlarm';

interface Entry {
  alarm: Alarm;
  /** Returns the state that the alarm should have and its reason, or null if it keeps its state. */
  readonly evaluate: () => readonly [AlarmState, string] | null;
}

/** A change of an alarm's state, as DescribeAlarmHistory returns it. */
export interface HistoryItem {
  readonly AlarmName: string;
  readonly AlarmType: ReturnType<typeof typeOf>;
  readonly Timestamp: Date;
  readonly HistoryItemType: 'StateUpdate';
  readonly HistorySummary: string;
  readonly HistoryData: string;
}

type AlarmsRun = Pick<Run, 'region' | 'accountId' | 'clock' | 'timeScale'>;

const MAX_HISTORY = 1_000;

export class Alarms {
  readonly #run: AlarmsRun;
  readonly #samples: Samples;
  readonly #collect: () => void;
  readonly #entries = new Map<string, Entry>();
  readonly #history: HistoryItem[] = [];
  readonly #timer: NodeJS.Timeout;

  /** @param collect adds the metrics that services report at the end of a minute */
  constructor(run: AlarmsRun, samples: Samples, collect: () => void) {
    this.#run = run;
    this.#samples = samples;
    this.#collect = collect;
    this.#timer = setInterval(() => this.endMinute(), MINUTE_MS * run.timeScale).unref();
  }

  /** Creates an alarm, or changes it and keeps its state. `problem` says why the emulator cannot evaluate it. */
  put(
    AlarmName: string,
    settings: AlarmSettings | CompositeSettings,
  ): { readonly arn: string; readonly problem: string | null } {
    const { region, accountId, clock } = this.#run;
    const evaluate = this.#evaluatorOf(settings);
    const problem = typeof evaluate === 'string' ? `The emulator cannot evaluate ${evaluate}.` : null;
    const now = new Date(clock.wall());
    // An alarm that cannot be evaluated would keep its old state forever, so it starts again without data.
    const before = problem === null ? this.#entries.get(AlarmName)?.alarm : undefined;
    const alarm: Alarm = {
      AlarmName,
      AlarmArn: `arn:aws:cloudwatch:${region}:${accountId}:alarm:${AlarmName}`,
      AlarmConfigurationUpdatedTimestamp: now,
      StateValue: before?.StateValue ?? 'INSUFFICIENT_DATA',
      StateReason: before?.StateReason ?? problem ?? 'Unchecked: Initial alarm creation',
      StateUpdatedTimestamp: before?.StateUpdatedTimestamp ?? now,
      StateTransitionedTimestamp: before?.StateTransitionedTimestamp ?? now,
      ...settings,
    };
    this.#entries.set(AlarmName, { alarm, evaluate: typeof evaluate === 'string' ? () => null : evaluate });
    return { arn: alarm.AlarmArn, problem };
  }

  /** Sets the state of an alarm until its next evaluation. Returns false if the alarm does not exist. */
  setState(name: string, state: AlarmState, reason: string): boolean {
    const entry = this.#entries.get(name);
    if (entry === undefined) return false;
    this.#change(entry, state, reason);
    // If this alarm is a composite one, its own rule would undo the new state at once, so it is left out.
    this.#evaluateComposites(entry);
    return true;
  }

  delete(name: string): void {
    this.#entries.delete(name);
  }

  /** Sorted by name. */
  list(): Alarm[] {
    return [...this.#entries.values()].map(({ alarm }) => alarm).sort((a, b) => (a.AlarmName < b.AlarmName ? -1 : 1));
  }

  /** The oldest change comes first. */
  history(): readonly HistoryItem[] {
    return this.#history;
  }

  /** Ends the current minute and evaluates all alarms. A timer calls this, and a test can call it to skip time. */
  endMinute(): void {
    this.#collect();
    this.#samples.endMinute();
    for (const entry of this.#entries.values()) if (typeOf(entry.alarm) === 'MetricAlarm') this.#evaluate(entry);
    this.#evaluateComposites();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** Returns a text if the emulator lacks a feature to evaluate the alarm. */
  #evaluatorOf(settings: AlarmSettings | CompositeSettings): Entry['evaluate'] | string {
    if ('AlarmRule' in settings) {
      const rule = parseRule(settings.AlarmRule);
      return rule.ok ? () => this.#stateByRule(rule.value, settings) : `${rule.error} in an alarm rule`;
    }
    const watch = watchOf(settings);
    return watch.ok ? () => this.#stateByMetric(watch.value, settings) : watch.error;
  }

  #stateByRule(rule: Rule, { AlarmRule }: CompositeSettings): ReturnType<Entry['evaluate']> {
    const holds = rule((name) => this.#entries.get(name)?.alarm.StateValue);
    return [holds ? 'ALARM' : 'OK', `The rule ${AlarmRule} is ${holds}.`];
  }

  #stateByMetric(watch: Watch, settings: AlarmSettings): ReturnType<Entry['evaluate']> {
    const length = settings.EvaluationPeriods + EXTRA_PERIODS;
    const values = Array.from({ length }, (_, ago) => watch.read(this.#samples, ago));
    const breaches = values.map((value) => (value === null ? null : watch.breaches(value)));
    const state = stateOf(breaches, settings);
    return state && [state, reasonText(values, settings, watch)];
  }

  /** A rule refers only to alarms that existed before it, so the order of creation evaluates nested rules first. */
  #evaluateComposites(except?: Entry): void {
    for (const entry of this.#entries.values()) {
      if (entry !== except && typeOf(entry.alarm) === 'CompositeAlarm') this.#evaluate(entry);
    }
  }

  #evaluate(entry: Entry): void {
    const result = entry.evaluate();
    if (result !== null) this.#change(entry, ...result);
  }

  #change(entry: Entry, StateValue: AlarmState, StateReason: string): void {
    const { alarm } = entry;
    if (StateValue === alarm.StateValue) return;
    const Timestamp = new Date(this.#run.clock.wall());
    this.#history.push({
      AlarmName: alarm.AlarmName,
      AlarmType: typeOf(alarm),
      Timestamp,
      HistoryItemType: 'StateUpdate',
      HistorySummary: `Alarm updated from ${alarm.StateValue} to ${StateValue}`,
      HistoryData: JSON.stringify({
        version: '1.0',
        oldState: { stateValue: alarm.StateValue, stateReason: alarm.StateReason },
        newState: { stateValue: StateValue, stateReason: StateReason },
      }),
    });
    if (this.#history.length > MAX_HISTORY) this.#history.shift();
    const times = { StateUpdatedTimestamp: Timestamp, StateTransitionedTimestamp: Timestamp };
    entry.alarm = { ...alarm, StateValue, StateReason, ...times };
  }
}

function reasonText(values: readonly (number | null)[], settings: AlarmSettings, watch: Watch): string {
  const { EvaluationPeriods: periods, TreatMissingData = 'missing' } = settings;
  const known = values.filter((value) => value !== null).slice(0, periods);
  const listed = known.map((value) => Number(value.toFixed(2))).join(', ');
  const found = `${known.filter(watch.breaches).length} of the last ${known.length} datapoints [${listed}] were ${watch.condition}.`;
  const missing = `${periods - known.length} of ${periods} periods had no data, which is treated as ${TreatMissingData}.`;
  return [...(known.length > 0 ? [found] : []), ...(known.length < periods ? [missing] : [])].join(' ');
}
