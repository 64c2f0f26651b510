/** Describes each experiment: what it shows, what it cannot prove, and what it costs. Loads no SDK. */

import { sumOf } from '@synkti/core/sum';
import { UserError } from '@synkti/core/text/user-error';

export interface Experiment {
  readonly question: string;
  readonly proves: string;
  /** What the experiment cannot prove. */
  readonly leavesOpen: string;
  /** Running time of its instances, all together. */
  readonly instanceMinutes: number;
  /** The list price of its instances in us-east-1, if they are not the smallest. */
  readonly instanceUsdPerHour?: number;
  readonly minutes: number;
  readonly loadBalancer?: boolean;
}

export const EXPERIMENTS = {
  parameters: {
    question: 'Does SSM accept {{ in the value of a parameter?',
    proves: 'the answer of PutParameter to a value with {{name}}',
    leavesOpen: 'parameters that CloudFormation writes',
    instanceMinutes: 0,
    minutes: 1,
  },
  clock: {
    question: "Is S3's Last-Modified on the same clock as its Date header?",
    proves: 'the difference over 10 objects',
    leavesOpen: 'rare jumps of that clock',
    instanceMinutes: 0,
    minutes: 1,
  },
  tokens: {
    question: 'What does a repeated client token of CreateFleet return?',
    proves:
      'one repeat each: same caller, same role, another role, at the same time, after a failure, after termination',
    leavesOpen: 'how long EC2 remembers a token, and failures other than a spot price above the maximum',
    instanceMinutes: 18,
    minutes: 4,
  },
  pools: {
    question: 'Does CreateFleet spread equal requests, and does a client token cover other zones?',
    proves: 'three equal spot launches, and one token with two zones',
    leavesOpen: 'larger clusters, and other days: the best pool changes',
    instanceMinutes: 6,
    minutes: 2,
  },
  conditions: {
    question: 'Which permissions and condition keys does IAM check when a fleet launches an instance?',
    proves: 'a launch with the permissions of a node, and launches that only one answer allows',
    leavesOpen: 'fleets of other types than instant',
    instanceMinutes: 12,
    minutes: 4,
  },
  volumes: {
    question: 'Does the volume in the override of a fleet get its size, its speed, and its encryption?',
    proves: 'one launch with every field, as for --disk, and one with only a size',
    leavesOpen: 'customer managed keys, and whether the file system grows with the volume',
    instanceMinutes: 4,
    minutes: 2,
  },
  lag: {
    question: 'How long do Describe calls, tags and TerminateInstances not know a new instance?',
    proves: 'the time of the last wrong answer within a minute',
    leavesOpen: 'longer lags on another day: one instance is a small sample',
    instanceMinutes: 4,
    minutes: 3,
  },
  boot: {
    question: 'How long does a node take to start its agent, and do its calls carry ec2:SourceInstanceARN?',
    proves:
      'the time from the launch request to the user data and to a running agent, with the packages of "synkti up", and one call that needs the key',
    leavesOpen:
      'other instance types and images, such as those with GPUs, and the time in which the agent joins a cluster',
    instanceMinutes: 5,
    minutes: 5,
    instanceUsdPerHour: 0.096,
  },
  balancer: {
    question: 'How long does a load balancer send requests to a deregistered instance?',
    proves: 'the time of the last such request at 20 requests per second',
    leavesOpen: 'load balancers with more traffic, or of another type',
    instanceMinutes: 10,
    minutes: 5,
    loadBalancer: true,
  },
} as const satisfies Readonly<Record<string, Experiment>>;

export type ExperimentName = keyof typeof EXPERIMENTS;

export const ALL = Object.keys(EXPERIMENTS) as ExperimentName[];

/** List prices of us-east-1 in US dollars per hour: a t3.nano, and a public IPv4 address with 8 GB of gp3. */
const [NANO_HOUR, EXTRAS_HOUR] = [0.0052, 0.005 + 0.0009];
/** The same: a load balancer with one capacity unit and two addresses. AWS bills whole hours. */
const BALANCER_HOUR = 0.0225 + 0.008 + 2 * 0.005;
/** Creation and deletion of the stack, without and with a load balancer. */
const STACK_MINUTES = { plain: 4, balancer: 8 };

const instancesUsd = ({ instanceMinutes, instanceUsdPerHour = NANO_HOUR }: Experiment): number =>
  (instanceMinutes / 60) * (instanceUsdPerHour + EXTRAS_HOUR);

export function estimate(names: readonly ExperimentName[]): { readonly usd: number; readonly minutes: number } {
  const chosen: readonly Experiment[] = names.map((name) => EXPERIMENTS[name]);
  const balancer = chosen.some(({ loadBalancer }) => loadBalancer === true);
  const sum = (of: (one: Experiment) => number): number => sumOf(chosen, (one) => of(one));
  return {
    usd: sum(instancesUsd) + (balancer ? BALANCER_HOUR : 0),
    minutes: sum((one) => one.minutes) + (balancer ? STACK_MINUTES.balancer : STACK_MINUTES.plain),
  };
}

/** No names: all experiments. @throws UserError */
export function chosenExperiments(names: readonly string[]): ExperimentName[] {
  const unknown = names.find((name) => !Object.hasOwn(EXPERIMENTS, name));
  if (unknown !== undefined) {
    throw new UserError(
      `Unknown experiment "${unknown.slice(0, 40)}". Use --only with one or more of: ${ALL.join(', ')}.`,
    );
  }
  return names.length === 0 ? ALL : ALL.filter((name) => names.includes(name));
}
