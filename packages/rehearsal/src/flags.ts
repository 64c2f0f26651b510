/** All flags of `synkti rehearse`: their help texts, limits, and defaults. */
import { readDuration, readNumber, readShare, readWhole } from '@synkti/core/text/values';
import { HOUR_MS } from '@synkti/core/units';

type Read<T> = (text: string, option: string) => T;
const limited =
  <Limits extends readonly number[]>(read: (text: string, option: string, ...limits: Limits) => number) =>
  (...limits: Limits): Read<number> =>
  (text, option) =>
    read(text, option, ...limits);
const whole = limited(readWhole);
const number = limited(readNumber);
const share = limited(readShare);
const time = limited(readDuration);
const text: Read<string> = (given) => given;

const YEAR_MS = 400 * 24 * HOUR_MS;
export const MAX_NODES = 64;
export const MAX_TASKS = 5_000;
/** The value of a flag that the user can repeat. */
export const LIST = 'list';

/** The declaration of a flag, its help text, a function that reads its value, and the default. */
export type FlagRow = readonly [string, string, (Read<string | number> | typeof LIST)?, string?];

export const FLAGS = {
  nodes: ['--nodes <number>', 'Number of nodes.', whole(1, MAX_NODES), '6'],
  rate: ['--rate <number>', 'Requests per second.', whole(1, 5_000), '50'],
  load: [
    '--load <load>',
    'Scale the cluster with a load: spike, daily, or a CSV file with seconds and requests per second.',
  ],
  seed: [
    '--seed <text>',
    'Random seed, to repeat the interruptions of a scenario (default: random; the report shows it).',
  ],
  notice: [
    '--notice <time>',
    'Time between an interruption notice and termination. The other times of an interruption follow it (default: 20s; 12s with --app, 6s with tasks, 120s with --real-time).',
    time(2_000, 600_000),
  ],
  noNotice: ['--no-notice', 'Interrupt nodes without a notice.'],
  realTime: ['--real-time', 'Use the durations of AWS: 120 s of notice, 16 s to launch, 5 s between health checks.'],
  compare: ['--compare', 'Repeat the scenario with a cluster that does not react to notices, and show both results.'],
  interrupt: ['--interrupt <slots@time>', 'Interrupt spot nodes, for example 3@15s or 0,1@5s (repeatable).', LIST],
  kill: ['--kill <slots@time>', 'Crash nodes without notice, for example 2@10s (repeatable).', LIST],
  rebalance: ['--rebalance <slots@time>', 'Send rebalance recommendations, for example 1@5s (repeatable).', LIST],
  reclaimZone: [
    '--reclaim-zone <zone@time>',
    'Interrupt all spot nodes in a zone, for example b@20s (repeatable).',
    LIST,
  ],
  partition: ['--partition <groups@time+time>', "Block gossip between groups: '0,1|2,3,4,5@10s+15s'.", LIST],
  trace: ['--trace <file>', 'Replay recorded spot capacity of a zone (repeatable, one file per zone).', LIST],
  from: ['--from <time>', 'Start of the replay in the trace (default: before the first loss).', time(0, YEAR_MS)],
  for: ['--for <time>', 'Length of the replay.', time(1_000, YEAR_MS), '2h'],
  speed: ['--speed <number>', 'Speed of the replay, as a multiple of the real one.', number(1, 10_000), '120'],
  workload: ['--workload <command>', 'Program for each node; it must listen on $PORT (default: an example service).'],
  port: ['--port <number>', 'Port of the service.', whole(1, 65_535), '8080'],
  health: ['--health <path>', 'Path of the health check.', text, '/health'],
  path: ['--path <path>', 'Path of the requests.', text, '/'],
  env: ['--env <name>', 'Variable for the service: NAME, as in your shell, or NAME=VALUE (repeatable).', LIST],
  envFile: ['--env-file <file>', 'File with variables for the service, one NAME=VALUE per line.'],
  isolate: ['--isolate', 'Run each service in its own network namespace, for services with a fixed --port (Linux).'],
  wait: [
    '--wait <time>',
    'Longest time until all nodes are healthy (default: 45s, longer for many nodes or a notice above 30s).',
    time(1_000, HOUR_MS),
  ],
  run: [
    '--run <command>',
    'Run this command against the cluster during the scenario, for example "python job.py". It must exit with 0.',
  ],
  runLimit: ['--run-limit <time>', 'Longest time for the command of --run.', time(1_000, 24 * HOUR_MS), '10m'],
  doubleEvents: ['--double-events', 'Deliver every EventBridge event twice.'],
  uploadRate: ['--upload-rate <size>', 'Limit uploads to S3 per node and second, for example 64KiB.'],
  throttle: ['--throttle <number>', 'Limit the calls per second of each AWS API.', number(0.1, 1_000)],
  describeLag: [
    '--describe-lag <time>',
    'Return data of up to this age from EC2 Describe calls (default: half of the notice, from 6s to 60s).',
    time(0, 60_000),
  ],
  loseReplies: ['--lose-replies <share>', 'Drop this share of AWS responses after the action.', share(0.9)],
  loseEvents: ['--lose-events <share>', 'Drop this share of EventBridge events.', share(1)],
  packetLoss: ['--packet-loss <share>', 'Drop this share of gossip datagrams.', share(0.9)],
  imdsErrors: ['--imds-errors <share>', 'Return 503 from IMDS for this share of the time.', share(0.9)],
  noCapacity: [
    '--no-capacity <pool>',
    'Return no capacity for a type, a zone, type/zone, spot, or a size such as 8xlarge. Use spot@10s+20s to limit the time (repeatable).',
    LIST,
  ],
  newAccount: ['--new-account', 'Apply the quotas of a new AWS account: 5 Spot vCPUs, 5 On-Demand vCPUs, and no GPUs.'],
  awsBehavior: [
    '--aws-behavior <name=value>',
    'Set an unverified AWS answer, for example fleetLaunchTemplateKeys=absent, or load a report of verify-aws (repeatable).',
    LIST,
  ],
  app: ['--app [command]', 'CDK app, for example "npx tsx bin/app.ts" (without a value: the app in cdk.json).'],
  template: ['--template <file>', 'Template from cdk synth, with its assets beside it.'],
  stack: ['--stack <name>', 'Stack, if several contain a SynktiCluster.'],
  cluster: ['--cluster <name>', 'Cluster, if the stack contains several (default: the first).'],
  parameter: ['--parameter <name=value>', 'Parameter of the template (repeatable).', LIST],
  stub: [
    '--stub <name=command>',
    'Program to run in place of a container, for example web="node app.js" (repeatable).',
    LIST,
  ],
  docker: ['--docker', 'Run real containers, also for --tasks (default: stubs).'],
  boot: [
    '--boot [image]',
    'Boot nodes with systemd and their user data, from a Docker image of your AMI (without a value: from the files of this computer).',
  ],
  ssm: ['--ssm <name=value>', 'Value of an SSM parameter that the app reads (repeatable).', LIST],
  upgradeFrom: ['--upgrade-from <folder>', 'Deploy the cdk.out in this directory first, then your app over it.'],
  rollBack: ['--roll-back', 'Deploy the former version again at the end.'],
  killAgent: ['--kill-agent <slots@time>', 'Stop an agent, then interrupt its node: 2@10s (repeatable).', LIST],
  killAllAgents: ['--kill-all-agents <@time>', 'Stop all agents, then interrupt a node: @10s.', LIST],
  race: ['--race <slots@time>', 'Let agent and functions react at the same time: 1@5s (repeatable).', LIST],
  update: ['--update <@time>', 'Roll out a new launch template version: @10s.', LIST],
  scale: ['--scale <nodes@time>', 'Change the number of nodes, for example 9@10s (repeatable).', LIST],
  delete: ['--delete <@time>', 'Delete the stack: @20s.', LIST],
  tasks: ['--tasks <number>', 'Submit this number of example tasks with verifiable results.', whole(1, MAX_TASKS)],
  taskFile: ['--task-file <file>', 'Submit your own tasks, one JSON object per line, as in `synkti submit`.'],
  sameResult: ['--same-result', 'Check that your tasks give the same result after a notice and after a crash.'],
  exclude: [
    '--exclude <pattern>',
    "What --same-result leaves out: files as in .gitignore, '*.log', or one field, 'result.json#eta' (repeatable).",
    LIST,
  ],
  criu: [
    '--criu <folder>',
    'Bundle from `synkti bundle-criu`, for tasks with suspend (default: the CRIU of this machine).',
  ],
  taskLength: ['--task-length <time>', 'Run time of an example task.', time(1_000, HOUR_MS), '10s'],
  checkpointEvery: ['--checkpoint-every <time>', 'Checkpoint interval of an example task.', time(1_000, HOUR_MS), '1s'],
  taskState: ['--task-state <size>', 'Checkpoint size of an example task.', text, '16KiB'],
  tasksPerNode: ['--tasks-per-node <number>', 'Number of tasks on a node at the same time.', whole(1, 64), '5'],
  taskLimit: [
    '--task-limit <time>',
    'Longest time for all tasks (default: three times the expected time, plus 2m).',
    time(1_000, 24 * HOUR_MS),
  ],
  pause: ['--pause <slots@time+time>', 'Suspend nodes past their leases, for example 2@10s+12s (repeatable).', LIST],
  llm: ['--llm [answers]', 'Stream this number of answers at the same time.', whole(1, 2_000), '20'],
  answerLength: ['--answer-length <from-to>', 'Duration of the answers.', text, '5s-40s'],
  model: ['--model <file>', 'Model in the GGUF format, for llama-server (default: generated text without meaning).'],
  noRelay: ['--no-relay', 'Connect clients directly to the load balancer of the engines.'],
  json: ['--json <file>', 'Write the report as JSON.'],
  verbose: ['--verbose', 'Add all checks and incidents, AWS calls, permissions, and memory to the report.'],
  ui: ['--ui', 'Print the address of a live page with controls; with --keep, run no scenario.'],
  keep: ['--keep', 'Keep the cluster running until Ctrl-C.'],
  keepLogs: ['--keep-logs <folder>', 'Keep the logs of the nodes in this directory.'],
  endpointPort: ['--endpoint-port <number>', 'Port of the emulator; 0 selects a free port.', whole(0, 65_535), '0'],
  otherServices: [
    '--other-services <url>',
    'Forward calls to services that the emulator lacks to LocalStack, moto, or another.',
  ],
} as const satisfies Readonly<Record<string, FlagRow>>;

/** The first flag of each group in the help. */
export const HEADINGS: Partial<Record<FlagName, string>> = {
  interrupt: 'Scenario (default: a random spot market):',
  workload: 'Your own service:',
  run: 'Your own job:',
  doubleEvents: 'Fault injection:',
  app: 'Your own stack:',
  upgradeFrom: 'Deployment over the version in production:',
  killAgent: 'Scenarios with deployments and fallback functions:',
  tasks: 'Batch tasks (with --workload, also a service):',
  llm: 'Language model:',
  json: 'Output:',
};

type Row = typeof FLAGS;
export type FlagName = keyof Row;

/** What the user typed. Missing flags are undefined. */
export type Flags = {
  readonly [N in FlagName]?:
    | (Row[N] extends readonly [unknown, unknown, typeof LIST]
        ? readonly string[]
        : Row[N][0] extends `${string}<${string}`
          ? string
          : Row[N][0] extends `${string}[${string}`
            ? string | boolean
            : boolean)
    | undefined;
};

/** The flags whose values a function reads, and the type of the result. */
type Values = {
  [N in FlagName as Row[N] extends readonly [unknown, unknown, Read<unknown>, ...unknown[]]
    ? N
    : never]: Row[N] extends readonly [unknown, unknown, Read<infer T>, string]
    ? T
    : Row[N] extends readonly [unknown, unknown, Read<infer T>]
      ? T | undefined
      : never;
};

/** The name of a flag as on the command line, for messages. */
export const optionOf = (name: FlagName): string => FLAGS[name][0].split(' ')[0] ?? '';

/** Returns the first of these flags that the user typed. */
export const firstGiven = <N extends FlagName>(flags: Flags, names: readonly N[]): N | undefined =>
  names.find((name) => flags[name] !== undefined);

/** Reads a flag or its default. @throws UserError */
export function readFlag<N extends keyof Values>(flags: Flags, name: N): Values[N] {
  const [, , read, standard] = FLAGS[name] as unknown as readonly [string, string, Read<Values[N]>, string?];
  const given = typeof flags[name] === 'string' ? (flags[name] as string) : standard;
  return given === undefined ? (undefined as Values[N]) : read(given, optionOf(name));
}
