import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { wrap } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { examplePrices } from '@synkti/emulator';
import { type Flags, firstGiven, optionOf } from '../flags.ts';
import type { Location } from '../pools.ts';
import { readProgram, type WorkloadFlags, type WorkloadSettings } from '../service/workload.ts';
import { type Stub, stubFor } from './adapt-spec.ts';
import { synthesizeWithProgress } from './app.ts';
import { type Choice, type FoundStack, placesOfAll, stackOfAssembly, stackOfTemplate } from './assembly.ts';
import type { QueueSketch } from './places.ts';
import { protocolRemarks } from './protocols.ts';
import { formerRegion, formerStack, type Upgrade } from './upgrade.ts';

/** Validated settings for a rehearsal of a stack. */
export interface StackSettings extends FoundStack {
  readonly parameters: Readonly<Record<string, string>>;
  /** Stubs in place of workloads, by workload name. */
  readonly stubs: Readonly<Record<string, Stub>>;
  readonly docker: boolean;
  /** Local ports of workloads, by their port in the template. */
  readonly portOf: Readonly<Record<number, number>>;
  /** Ports of all workloads that run as processes. */
  readonly ports: readonly number[];
  /** A relay with affinity calls the nodes on these ports. */
  readonly privatePorts?: readonly number[];
  /** Images that stubs replace. */
  readonly imagesNotRun: readonly string[];
  /** Images that the nodes run. */
  readonly images: readonly string[];
  readonly location: Location;
  readonly workload: WorkloadSettings;
  /** True if a workload is in a target group, so that the rehearsal sends requests. */
  readonly serves: boolean;
  /** True if the cluster has a service or a worker, and not only a task queue. */
  readonly hasWorkers: boolean;
  /** Its task queue. Null: there is none. */
  readonly queue: QueueSketch | null;
  /** The `dataBuckets` that the app does not create. */
  readonly importedBuckets?: readonly string[];
  /** Absent: there is no other version to deploy. */
  readonly upgrade?: Upgrade;
  /** Remarks to print before the start. */
  readonly remarks: readonly string[];
  /** What the rehearsal cannot test in this stack, in sentences. It is printed at the start and at the end. */
  readonly untested?: readonly string[];
  /** Deletes the synthesized files. */
  readonly remove: () => void;
}

/** The settings that the deployment and its run need. */
export type DeployedStack = Omit<
  StackSettings,
  'region' | 'places' | 'cluster' | 'location' | 'queue' | 'images' | 'remove' | 'hasWorkers'
> & {
  readonly cluster: Pick<StackSettings['cluster'], 'cluster'>;
};

const NEEDS_A_STACK = [
  ...(['stack', 'cluster', 'parameter', 'stub', 'docker', 'boot', 'upgradeFrom', 'rollBack'] as const),
];

/** Settings from the template, which options cannot override. */
const NOT_WITH_A_STACK = {
  nodes: 'the number of nodes',
  workload: 'the workload',
  health: 'the health check',
  trace: 'the zones',
} as const;

/** Flags and programs for the service of the nodes. `port` counts only if the user sets it. */
interface ServiceInput extends Pick<WorkloadFlags, 'port' | 'path' | 'environment' | 'isolate'> {
  readonly exampleService: string;
}

/** Null: no stack. @param report prints one line before the app runs. @throws UserError */
export async function readStack(
  flags: Flags,
  service: ServiceInput,
  report: (text: string) => void = () => {},
): Promise<StackSettings | null> {
  const { app, template } = flags;
  if (app === undefined && template === undefined) {
    // Released versions accept this flag without a stack, so an error would break commands that work.
    if (firstGiven(flags, ['ssm']) !== undefined) report('Note: --ssm has no effect without --app or --template.');
    const lonely = firstGiven(flags, NEEDS_A_STACK);
    const hasTasks = firstGiven(flags, ['tasks', 'taskFile']) !== undefined;
    if (lonely === undefined || (lonely === 'docker' && hasTasks)) return null;
    const orTasks = lonely === 'docker' ? ', or use it with --tasks or --task-file' : '';
    throw new UserError(`${optionOf(lonely)} needs a stack. Add --app or --template${orTasks}.`);
  }
  if (app !== undefined && template !== undefined) {
    throw new UserError('Cannot combine --app and --template. Use one of them.');
  }
  const said = firstGiven(flags, Object.keys(NOT_WITH_A_STACK) as (keyof typeof NOT_WITH_A_STACK)[]);
  if (said !== undefined) {
    throw new UserError(`Cannot use --${said} with a stack, because its template sets ${NOT_WITH_A_STACK[said]}.`);
  }
  const parameters = readPairs('--parameter Name=value', flags.parameter ?? []);
  const ssm = readPairs('--ssm /name=value', flags.ssm ?? []);
  const region =
    process.env.CDK_DEFAULT_REGION ?? process.env.AWS_REGION ?? formerRegion(flags.upgradeFrom) ?? 'us-east-1';
  const choice: Choice = { stack: flags.stack ?? null, cluster: flags.cluster ?? null, parameters, ssm, region };
  let remove = (): void => {};
  let found: FoundStack;
  let printed = '';
  if (template !== undefined) {
    const path = resolve(template);
    if (!existsSync(path)) throw new UserError(`--template ${template}: the file does not exist.`);
    found = stackOfTemplate(path, choice);
  } else {
    const made = await synthesizeWithProgress(typeof app === 'string' ? app : null, region, report, { ssm });
    remove = made.remove;
    for (const remark of made.remarks) report(remark);
    printed = made.remarks.join('\n');
    try {
      found = stackOfAssembly(made.directory, choice);
    } catch (error) {
      remove();
      throw error;
    }
  }
  const untested = protocolRemarks(found);
  // With the feature flags of a new app, the CDK prints its warnings itself.
  const warnings = found.warnings.filter((text) => !printed.includes(text.replace(/^\[.*?\] | \[ack: .*\]$/g, '')));
  for (const warning of [...warnings, ...untested.map((text) => wrap(text, 80).join('\n'))]) report(warning);
  try {
    if (flags.upgradeFrom === undefined) {
      if (flags.rollBack === true)
        throw new UserError('--roll-back needs the former version. Add --upgrade-from FOLDER.');
      return { ...found, ...complete(found, flags, service), parameters, untested, remove };
    }
    const former = formerStack(flags.upgradeFrom, found, choice);
    // The emulator needs the zones, types, and ports of both versions.
    const both = { ...former, places: placesOfAll([found, former]) };
    const upgrade = { current: found, former, rollsBack: flags.rollBack === true };
    return { ...both, ...complete(both, flags, service), parameters, untested, remove, upgrade };
  } catch (error) {
    remove();
    throw error;
  }
}

function complete(found: FoundStack, flags: Flags, service: ServiceInput) {
  const { exampleService, path, environment } = service;
  const docker = flags.docker === true || flags.boot !== undefined;
  const workers = found.cluster.workloads.filter(({ kind }) => kind !== 'tasks');
  const first = workers.find(({ hasTargets }) => hasTargets) ?? workers.find(({ port }) => port !== null) ?? workers[0];
  const portOf: Record<number, number> = {};
  if (first?.port != null && flags.port !== undefined) portOf[first.port] = service.port;
  const localPort = (port: number): number => portOf[port] ?? (docker || port >= LOW_PORTS ? port : port + PORT_SHIFT);
  const ports: number[] = [];
  const imagesNotRun: string[] = [];
  const images: string[] = [];
  const [other] = found.places.clusters.flatMap(({ cluster }) => (cluster === found.cluster.cluster ? [] : [cluster]));
  const remarks: string[] =
    other === undefined
      ? []
      : [
          `The scenario and the checks apply to the cluster ${found.cluster.cluster}. For another one, use --cluster ${other}.`,
        ];
  const stubs = readStubs(flags.stub ?? [], found, localPort, service.isolate);
  const own = Object.keys(stubs);
  for (const sketch of found.places.clusters.flatMap(({ workloads }) => workloads)) {
    const { name, kind, image, port, healthPath, sidecarImages = [] } = sketch;
    const isReplaced = stubs[name] !== undefined || (kind === 'container' && !docker);
    if (port !== null && (isReplaced || kind === 'process')) ports.push(localPort(port));
    for (const one of image === null ? [] : [image, ...sidecarImages]) {
      const list = isReplaced ? imagesNotRun : images;
      if (!list.includes(one)) list.push(one);
    }
    if (!isReplaced || stubs[name] !== undefined) continue;
    stubs[name] = stubFor(exampleService, port, healthPath);
    remarks.push(
      port === null
        ? `The container ${image ?? name} has no port, so an idle program replaces it. To run the container, use --docker. To set another stub, use --stub ${name}="python worker.py".`
        : `The example service replaces the container ${image ?? name}. To run the container, use --docker. To set another stub, use --stub ${name}="node server.js".`,
    );
  }
  const { workloads } = found.cluster;
  const queue = workloads.find((one) => one.queue !== undefined)?.queue ?? null;
  const importedBuckets = workloads.flatMap((one) => one.importedBuckets ?? []);
  const port = first?.port ?? null;

  const workload: WorkloadSettings = {
    name: first?.name ?? 'tasks',
    command: stubs[first?.name ?? '']?.command ?? [],
    // The folder with the sources of the user's stub.
    workingDirectory: process.cwd(),
    environment,
    isOwn: own.includes(first?.name ?? '') || first?.kind === 'process',
    port: port === null ? 0 : localPort(port),
    healthPath: first?.healthPath ?? '/',
    inFlightPath: null,
    requestPath: path,
  };
  const [serves, hasWorkers] = [first?.hasTargets === true, first !== undefined];
  const privatePorts = enginePorts(found).map(localPort);
  const shared = { stubs, docker, portOf, ports, privatePorts, images, imagesNotRun, remarks, importedBuckets };
  return { ...shared, workload, serves, hasWorkers, queue, location: locationOfStack(found) };
}

/** A template does not show which cluster is behind a relay, so the first workload of each one counts. */
function enginePorts({ places }: FoundStack): number[] {
  const firsts = places.clusters.flatMap(({ workloads }) => workloads[0] ?? []);
  const others = firsts.filter(({ hasAffinity }) => hasAffinity !== true);
  return others.length === firsts.length ? [] : others.flatMap(({ port }) => port ?? []);
}

/** Moves ports that require root, like the emulator. */
const LOW_PORTS = 1024;
const PORT_SHIFT = 8000;

function locationOfStack({ region, places }: FoundStack): Location {
  return {
    region,
    zones: places.zones,
    pools: places.pools.map(({ instanceType, zone }) => ({ instanceType, zone, ...examplePrices(instanceType, zone) })),
  };
}

function readStubs(
  texts: readonly string[],
  { places }: FoundStack,
  localPort: (port: number) => number,
  isolate: string | null,
): Record<string, Stub> {
  const workloads = places.clusters.flatMap((cluster) => cluster.workloads);
  const names = workloads.map(({ name }) => name);
  const stubs: Record<string, Stub> = {};
  for (const text of texts) {
    const at = text.indexOf('=');
    const name = text.slice(0, Math.max(0, at));
    if (at <= 0) throw new UserError(`Invalid --stub "${text}". Use this form: --stub web="node server.js".`);
    if (!names.includes(name)) {
      throw new UserError(`The stack has no workload "${name}" for --stub. Use one of ${names.join(', ')}.`);
    }
    const port = workloads.find((one) => one.name === name)?.port ?? null;
    const command = readProgram(text.slice(at + 1), '--stub', port === null ? null : localPort(port), isolate);
    stubs[name] = { command, inFlightPath: null };
  }
  return stubs;
}

/** @param form flag and example, for the error message */
function readPairs(form: string, texts: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    texts.map((text) => {
      const at = text.indexOf('=');
      if (at <= 0) throw new UserError(`Invalid ${form.split(' ')[0]} "${text}". Use this form: ${form}.`);
      return [text.slice(0, at), text.slice(at + 1)];
    }),
  );
}

const TASK_S = 60;
const TASK_S_PER_NODE = 15;

/** During a deployment, a cluster with a task queue also runs tasks, so that some continue on new nodes. */
export function tasksWith(stack: StackSettings | null, flags: Flags): Flags {
  const { upgrade, queue, cluster } = stack ?? {};
  if (upgrade === undefined || !queue || !cluster || flags.tasks !== undefined || flags.taskFile !== undefined)
    return flags;
  const lengthS = Math.max(TASK_S, TASK_S_PER_NODE * cluster.desired) * (upgrade.rollsBack ? 2 : 1);
  const tasks = String(cluster.desired * Math.min(2, queue.maxTasks));
  return { ...flags, tasks, taskLength: flags.taskLength ?? `${lengthS}s` };
}
