/** The report: JSON that the emulator loads as its settings. */
import { type AwsBehavior, DEFAULT_BEHAVIOR, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { printable } from '@synkti/core/text/printable';
import type { ExperimentName } from './experiments.ts';

/** Times in ms. */
export interface Measured {
  readonly describeLagMs?: number;
  readonly tagLagMs?: number;
  readonly terminateLagMs?: number;
  readonly deregistrationLagMs?: number;
  /** From the answer of CreateFleet to the state `running`. */
  readonly runningMs?: number;
  /** From EC2's launch time to the first command of the user data. */
  readonly userDataMs?: number;
  /** From the request of CreateFleet to the start of the agent, with the packages and the users of a node for tasks. */
  readonly agentMs?: number;
  readonly s3ClockErrorMs?: number;
  /** Instances that two roles launched with one token at the same time. */
  readonly instancesOfSimultaneousCalls?: number;
}

export interface Findings {
  readonly behavior?: Partial<AwsBehavior>;
  readonly measured?: Measured;
  /** Whether EC2 allows a launch with the statements of the construct for nodes. */
  readonly nodeLaunch?: 'allowed' | 'denied';
  /** Whether a volume has all that the override of its launch asked for. */
  readonly volumeOverride?: 'kept' | 'lost';
  /** The step of a node's boot that kept the agent from starting. */
  readonly failedStep?: string;
  /** The responses, for readers who want to check the result. */
  readonly notes?: readonly string[];
}

export interface ExperimentResult extends Findings {
  readonly name: ExperimentName;
  /** Why there is no result. Null: there is one. */
  readonly problem: string | null;
}

export interface Report {
  readonly format: 1;
  readonly command: 'verify-aws';
  readonly region: string;
  /** ISO 8601. */
  readonly startedAt: string;
  /** Only what the experiments determined. */
  readonly behavior: Partial<AwsBehavior>;
  readonly measured: Measured;
  readonly experiments: readonly ExperimentResult[];
}

export const reportOf = (region: string, startedAt: string, experiments: readonly ExperimentResult[]): Report => ({
  format: 1,
  command: 'verify-aws',
  region,
  startedAt,
  behavior: Object.assign({}, ...experiments.map(({ behavior }) => behavior)),
  measured: Object.assign({}, ...experiments.map(({ measured }) => measured)),
  experiments,
});

export interface Line {
  readonly result: 'holds' | 'differs' | 'unclear' | 'measured';
  readonly text: string;
}

const SETTINGS: Readonly<Record<ExperimentName, readonly (keyof AwsBehavior)[]>> = {
  parameters: ['ssmDoubleBraces'],
  clock: [],
  tokens: ['fleetTokenScope', 'fleetTokenRepeat', 'fleetTokenAfterFailure', 'fleetTokenAfterTermination'],
  pools: ['fleetTokenZones', 'fleetPoolChoice'],
  conditions: [
    'fleetLaunchTemplateKeys',
    'fleetViaAwsServiceKey',
    'fleetTemplateResources',
    'fleetInstanceTypeKey',
    'launchTagChecks',
    'fleetLaunchDenial',
  ],
  volumes: [],
  lag: [],
  boot: ['sourceInstanceArnKey'],
  balancer: [],
};

const NODE_LAUNCH = {
  allowed: { result: 'holds', text: 'the permissions of the nodes allow them to launch replacements' },
  denied: { result: 'differs', text: 'EC2 denies nodes the launch of replacements, so functions launch them' },
} as const satisfies Readonly<Record<string, Line>>;

const VOLUME_OVERRIDE = {
  kept: { result: 'holds', text: 'a volume for --disk has the size, the speed, and the encryption of its launch' },
  lost: {
    result: 'differs',
    text: 'a volume for --disk lacks what its launch asked for, so do not set capacity.maxTaskDisk',
  },
} as const satisfies Readonly<Record<string, Line>>;

/** One line per setting and measurement. An assumption is the emulator's default. */
export function linesOf(result: ExperimentResult): Line[] {
  const { name, behavior = {}, measured = {}, nodeLaunch, volumeOverride, failedStep, problem } = result;
  if (problem !== null) return [{ result: 'unclear', text: problem }];
  return [
    ...SETTINGS[name].map((setting): Line => {
      const [value, assumed] = [behavior[setting], DEFAULT_BEHAVIOR[setting]];
      if (value === undefined) {
        const choices = UNVERIFIED_BEHAVIOR[setting].join(' nor ');
        return { result: 'unclear', text: `${setting}: the answers fit neither ${choices}` };
      }
      if (value === assumed) return { result: 'holds', text: `${setting} = ${value}` };
      return { result: 'differs', text: `${setting} = ${value}, not ${assumed}` };
    }),
    ...(nodeLaunch === undefined ? [] : [NODE_LAUNCH[nodeLaunch]]),
    ...(volumeOverride === undefined ? [] : [VOLUME_OVERRIDE[volumeOverride]]),
    ...(failedStep === undefined
      ? []
      : [{ result: 'unclear', text: `agentMs: the instance could not ${printable(failedStep)}` } as const]),
    ...Object.entries(measured).map(([what, value]): Line => ({ result: 'measured', text: `${what} = ${value}` })),
  ];
}
