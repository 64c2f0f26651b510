/** How each kind of workload uses an interruption notice. The times come from the functions that plan a drain on a node. */
import { planDrain, signalAfterMs } from '@synkti/core/drain/plan';
import { settleMsOf } from '@synkti/core/placement/evacuate';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { DEFAULT_STOP_TIMEOUT_MS } from '@synkti/core/tasks/queue/task';
import { stopTimes } from '@synkti/core/tasks/worker/drain/stop-times';
import { type Color, line, picture, rectangle, text } from './svg.ts';

const NOTICE_S = 120;

/** A phase lasts from the end of the previous one until a second of the notice. */
type Phase = readonly [label: string, color: Color, untilS: number];

export interface Row {
  readonly name: string;
  /** The first phase ends with SIGTERM, and the second with SIGKILL, at the latest. */
  readonly phases: readonly [Phase, Phase, ...Phase[]];
}

const seconds = (ms: number): number => Math.round(ms / 1_000);
const planFor = (stopTimeoutS: number): ReturnType<typeof planDrain> =>
  planDrain(NOTICE_S * 1_000, DEFAULT_POLICY, stopTimeoutS * 1_000);

function server(name: string, deregistrationDelayS: number, stopTimeoutS: number): Row {
  const { inFlightUntil, stoppedBy } = planFor(stopTimeoutS);
  const beforeCutMs = signalAfterMs({ ...DEFAULT_POLICY, deregistrationDelayMs: deregistrationDelayS * 1_000 });
  const signalS = seconds(Math.min(inFlightUntil, beforeCutMs));
  const killS = Math.min(signalS + stopTimeoutS, seconds(stoppedBy));
  return {
    name,
    phases: [
      ['finishes requests', 'green', signalS],
      ['exits', 'yellow', killS],
    ],
  };
}

/** The deregistration delays and stop timeouts are the defaults of the construct. */
export function rows(): Row[] {
  const { stoppedBy } = planFor(30);
  const endS = seconds(stoppedBy);
  const windowMs = stoppedBy - settleMsOf(stoppedBy);
  const { terminateMs, killMs } = stopTimes(windowMs, 0, DEFAULT_STOP_TIMEOUT_MS);
  return [
    server('Web service', 115, 30),
    server('LLM', 115, 10),
    {
      name: 'Queue worker',
      phases: [
        ['', 'green', 0],
        ['finishes its message and exits', 'yellow', endS],
      ],
    },
    {
      name: 'Stateful worker',
      phases: [
        ['works until its replacement is ready', 'green', endS - 30],
        ['hands over', 'yellow', endS],
      ],
    },
    {
      name: 'Batch task',
      phases: [
        ['saves after SIGUSR1', 'green', seconds(terminateMs)],
        ['saves and exits', 'yellow', seconds(killMs)],
        ['upload', 'blue', seconds(windowMs)],
      ],
    },
  ];
}

const xOf = (second: number): number => 200 + second * 5.4;

function bar({ name, phases }: Row, y: number): string[] {
  const shapes = phases.flatMap(([label, color, untilS], i) => {
    const [from, to] = [Math.round(xOf(phases[i - 1]?.[2] ?? 0)), Math.round(xOf(untilS))];
    if (from === to) return [];
    return [
      rectangle([from, y, to - from, 26], color),
      text((from + to) / 2, y + 18, label),
      text(to, y + 42, `${untilS} s`),
    ];
  });
  return [text(188, y + 18, name, { anchor: 'end', isBold: true }), ...shapes];
}

export function timeline(): string {
  const key = (x: number, color: Color, label: string): string[] => [
    rectangle([x, 362, 18, 18], color),
    text(x + 24, 376, label, { anchor: 'start' }),
  ];
  return picture('How long each kind of workload has after an interruption notice', 880, 396, [
    text(xOf(0), 26, '0 s: EC2 sends the notice,', { anchor: 'start', isBold: true }),
    text(xOf(0), 44, 'and the agent launches a replacement', { anchor: 'start' }),
    text(xOf(NOTICE_S), 26, `${NOTICE_S} s: EC2 terminates the node`, { anchor: 'end', isBold: true }),
    line(`M${xOf(0)} 52V344`, 'gray'),
    line(`M${xOf(NOTICE_S)} 34V344`, 'red'),
    ...rows().flatMap((row, i) => bar(row, 66 + i * 56)),
    ...key(200, 'green', 'before SIGTERM'),
    ...key(360, 'yellow', 'from SIGTERM to SIGKILL'),
    text(xOf(NOTICE_S), 376, 'Latest times, with the defaults', { anchor: 'end' }),
  ]);
}
