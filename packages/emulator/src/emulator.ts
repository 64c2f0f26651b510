import { DEFAULT_BEHAVIOR } from '@synkti/aws/behavior';
import { emulatorKeysFile, storeEmulatorKeys } from '@synkti/aws/emulator-keys';
import { forkRng, seededRng } from '@synkti/core/rng';
import type { WallMs } from '@synkti/core/time';
import { allocateAddresses } from './address.ts';
import { SYSTEM_CLOCK } from './clock.ts';
import { publicImage } from './cloudformation/parameters.ts';
import { cloudformationService } from './cloudformation/service.ts';
import { Stacks } from './cloudformation/stacks.ts';
import { Alarms } from './cloudwatch/alarms.ts';
import type { Dashboards } from './cloudwatch/dashboards.ts';
import { Samples } from './cloudwatch/samples.ts';
import { cloudwatchService } from './cloudwatch/service.ts';
import { ServiceMetrics } from './cloudwatch/service-metrics.ts';
import { type Ec2Controls, ec2Controls } from './ec2/controls.ts';
import { freeTierService } from './ec2/free-tier.ts';
import { setCapacity } from './ec2/model/pools.ts';
import { NEW_ACCOUNT } from './ec2/model/quotas.ts';
import { createModel, DEFAULT_EC2 } from './ec2/model/state.ts';
import type { Ec2Model } from './ec2/model/types.ts';
import { ec2Service } from './ec2/service.ts';
import { serviceQuotasService } from './ec2/service-quotas.ts';
import { Elbv2 } from './elbv2/elbv2.ts';
import { elbv2Service } from './elbv2/service.ts';
import { EventServices } from './event-services.ts';
import { eventsService } from './events/service.ts';
import { s3Event } from './events/service-events.ts';
import { FaultInjector, throttleError } from './faults/injector.ts';
import { fisService } from './fis/service.ts';
import { cloudtrailService } from './iam/cloudtrail.ts';
import { gate } from './iam/gate.ts';
import { iamService } from './iam/service.ts';
import { CredentialIssuer, type UserKeys } from './imds/credentials.ts';
import { Instances, NODE_PORT } from './instances.ts';
import { kmsService } from './kms/service.ts';
import { canEncrypt } from './kms/volumes.ts';
import { lambdaService } from './lambda/service.ts';
import { LogGroups, logsService } from './logs/service.ts';
import { createRunDir } from './machines/run-dir.ts';
import { Network } from './network/network.ts';
import { checked, type EmulatorOptions, portError } from './options.ts';
import type { Run } from './run.ts';
import { createS3, type S3 } from './s3/service.ts';
import { Secrets, secretsService } from './secretsmanager/service.ts';
import { sqsService } from './sqs/service.ts';
import { commandActions } from './ssm/commands.ts';
import { Documents } from './ssm/documents.ts';
import { ParameterStore, ssmService } from './ssm/service.ts';
import { stsService } from './sts/service.ts';
import type { AwsEmulator } from './types.ts';
import { otherService } from './wire/other-services.ts';
import { type Endpoint, startEndpoint } from './wire/server.ts';
import type { Principal, Service } from './wire/service.ts';

export { EmulatorError, type EmulatorOptions } from './options.ts';
export type { EmulatorEvent, InstanceView } from './run.ts';
export type { AwsEmulator } from './types.ts';

export interface RunningEmulator extends AwsEmulator {
  readonly stacks: Pick<Stacks, 'adopt'>;
}

type CleanUp = () => void | Promise<void>;

/**
 * Starts an AWS emulator on loopback, with one endpoint for all services. Each instance has its own IMDS and processes.
 * @throws EmulatorError, AddressError
 */
export async function startEmulator(options: EmulatorOptions): Promise<RunningEmulator> {
  const cleanups: CleanUp[] = [];
  let stopped: Promise<void> | null = null;
  const stop = (): Promise<void> => {
    stopped ??= (async () => {
      for (const cleanUp of cleanups.reverse()) {
        // A failure to stop one part must not prevent the others from stopping.
        await Promise.resolve()
          .then(cleanUp)
          .catch(() => {});
      }
    })();
    return stopped;
  };
  try {
    return await startParts(await openRun(options, cleanups), options, cleanups, stop);
  } catch (error) {
    await stop();
    throw error;
  }
}

async function openRun(options: EmulatorOptions, cleanups: CleanUp[]): Promise<Run> {
  const { region, noticeMs, faults } = checked(options);
  const clock = SYSTEM_CLOCK;
  const rng = seededRng(options.seed);
  const rngs = { ec2: forkRng(rng, 'ec2'), faults: forkRng(rng, 'faults'), network: forkRng(rng, 'network') };
  const context = () => ({ nowMs: clock.now(), wallMs: clock.wall(), rng: rngs.ec2 });
  const addresses = await allocateAddresses({ aliases: options.aliases });
  cleanups.push(() => addresses.release());
  const dir = await createRunDir(options.runDir);
  cleanups.push(() => (options.keepFiles === true ? undefined : dir.remove()));
  const zoneNames = options.zones.map(({ name }) => name);
  const { machine } = options;
  const mainPorts = addresses.isShared && machine !== null ? [NODE_PORT, ...(machine.mainPorts ?? [])] : [];
  const ports = [...(machine?.ports ?? []), ...mainPorts];
  const model: Ec2Model = createModel(
    {
      ...DEFAULT_EC2,
      region,
      zones: options.zones,
      pools: options.pools,
      launchDelayMs: options.launchDelayMs ?? DEFAULT_EC2.launchDelayMs,
      shutdownMs: options.shutdownMs ?? DEFAULT_EC2.shutdownMs,
      describeLagMs: faults.describeLagMs,
      behavior: { ...DEFAULT_BEHAVIOR, ...options.behavior },
      nextAddress: (zone) => addresses.allocate(zoneNames.indexOf(zone), ports, model.instances.values()),
    },
    context(),
  );
  for (const { capacity, code, ...where } of faults.shortages) setCapacity(model, where, capacity, code);
  if (faults.isNewAccount) Object.assign(model.quotas, NEW_ACCOUNT);
  const network = new Network(rngs.network, faults.network);
  cleanups.push(() => network.close());
  const report: Run['report'] = (what, atMs = clock.wall()) => options.onEvent?.({ atMs, ...what });
  return {
    region,
    accountId: DEFAULT_EC2.accountId,
    clock,
    context,
    timeScale: options.timeScale ?? 1,
    queueScale: options.queueScale ?? options.timeScale ?? 1,
    noticeMs,
    dir,
    addresses,
    model,
    faults: new FaultInjector(faults, rngs.faults),
    network,
    credentials: new CredentialIssuer(),
    endpoint: '',
    report,
    trouble: (instanceId, message) => report({ type: 'trouble', instanceId, message }),
  };
}

async function startParts(
  run: Run,
  options: EmulatorOptions,
  cleanups: CleanUp[],
  stop: () => Promise<void>,
): Promise<RunningEmulator> {
  const { clock, credentials, report } = run;
  const elb = new Elbv2(run, options.balancer);
  cleanups.push(() => elb.close());
  const samples = new Samples(clock.wall, run.timeScale);
  const logGroups = new LogGroups();
  const events = new EventServices(run, options.lambdaSdk ?? [], (line, group, logStreamName) => {
    samples.addFromLog(line);
    logGroups.append(group, { logStreamName, timestamp: clock.wall(), message: line });
  });
  cleanups.push(() => events.close());
  const serviceMetrics = new ServiceMetrics(elb, events.queues);
  const alarms = new Alarms(run, samples, () => serviceMetrics.reportTo(samples));
  cleanups.push(() => alarms.close());
  const { bus, deliverer } = events;
  const s3 = createS3({
    directory: `${run.dir.path}/objects`,
    wallClock: clock.wall,
    uploadBytesPerSecond: run.faults.options.uploads.bytesPerSecond,
    onChange: (change) => {
      report({ type: 'object', change }, change.atMs as WallMs);
      if (change.isAnnounced) deliverer.emit(s3Event(change, bus));
    },
  });
  if (options.hasUsedSpot === true) run.model.serviceRoles.add('spot.amazonaws.com');
  const instances = new Instances(run, elb, events, options.machine);
  cleanups.push(() => instances.close());
  const stacks: Stacks = new Stacks(run, () => emulator, options.stacks ?? {});
  const parts: EmulatorParts = {
    elb,
    events,
    s3,
    instances,
    stacks,
    alarms,
    samples,
    controls: ec2Controls(run, instances),
    logGroups,
    dashboards: new Map(),
    parameters: new ParameterStore(run, run.model.options.behavior.ssmDoubleBraces),
    documents: new Documents(),
    secrets: new Secrets(run),
    userKeys: credentials.issueToUser(),
    deployerKeys: credentials.issueToUser(),
    emulator: () => emulator,
  };
  const endpoint = await openEndpoint(run, options, parts);
  cleanups.push(() => endpoint.close());
  run.endpoint = endpoint.url;
  const keysFile = emulatorKeysFile(endpoint.url);
  if (keysFile !== null) instances.machines?.watchFile(keysFile);
  await storeEmulatorKeys(endpoint.url, parts.userKeys).then(
    (remove) => void cleanups.push(remove),
    (error) => run.trouble(null, `Cannot store the access keys for other commands: ${error.message}`),
  );
  const emulator: RunningEmulator = { ...interfaceOf(run, parts, endpoint), stacks, stop };
  // Cleanups run in reverse order, so deployments are canceled while the other services still respond.
  cleanups.push(() => stacks.close());
  return emulator;
}

/** The parts of an emulator that its services use. */
interface EmulatorParts {
  readonly elb: Elbv2;
  readonly events: EventServices;
  readonly s3: S3;
  readonly instances: Instances;
  readonly stacks: Stacks;
  readonly alarms: Alarms;
  readonly samples: Samples;
  readonly controls: Ec2Controls;
  readonly logGroups: LogGroups;
  readonly dashboards: Dashboards;
  readonly parameters: ParameterStore;
  readonly documents: Documents;
  readonly secrets: Secrets;
  readonly userKeys: UserKeys;
  readonly deployerKeys: UserKeys;
  readonly emulator: () => AwsEmulator;
}

function openEndpoint(run: Run, options: EmulatorOptions, parts: EmulatorParts): Promise<Endpoint> {
  const { clock, faults, credentials, report } = run;
  const { otherServices, port = 0 } = options;
  const isDeployer = (by: Principal): boolean =>
    by.kind === 'user' && by.accessKeyId === parts.deployerKeys.accessKeyId;
  return startEndpoint({
    host: '127.0.0.1',
    port,
    services: servicesOf(run, parts, options),
    ...(otherServices === undefined ? {} : { otherService: (name: string) => otherService(name, otherServices) }),
    authorize: permissionCheck(run, parts),
    keyOf: (accessKeyId, sessionToken) => credentials.keyOf(accessKeyId, sessionToken, clock.wall()),
    faults: {
      refuse: (service, action, by) =>
        !isDeployer(by) && faults.throttles(service, action, clock.now()) ? throttleError(service) : null,
      loseReply: (service, action, by) => !isDeployer(by) && faults.losesReply(service, action),
    },
    onCall: (call) => report({ type: 'call', call }, call.atMs),
    wallClock: clock.wall,
  }).catch((error) => {
    throw portError(error, port);
  });
}

function servicesOf(
  run: Run,
  { elb, events, s3, instances, stacks, controls, ...parts }: EmulatorParts,
  options: EmulatorOptions,
): Service[] {
  const { clock, model, context, credentials } = run;
  const { iam, bus, functions, async, queues, deliverer } = events;
  const { machines } = instances;
  return [
    ec2Service({
      model,
      context,
      canCreateRole: (by, service) => events.canCreateRole(by, service),
      canEncrypt: (by, volume) => canEncrypt(model, iam, by, volume),
      changed: () => instances.changed(),
      launchFailed: (code, message) => run.report({ type: 'launch-failed', code, message }),
      consoleOf: (instanceId) => machines?.consoleOf(instanceId) ?? '',
    }),
    serviceQuotasService(model, clock.wall),
    freeTierService(model),
    elbv2Service(elb),
    cloudwatchService({
      now: clock.wall,
      traffic: () => elb.traffic.all(),
      alarms: parts.alarms,
      samples: parts.samples,
      dashboards: parts.dashboards,
    }),
    s3.service,
    ssmService(parts.parameters, commandActions(parts.documents, { run, iam, instances }), (name) =>
      publicImage(name, run),
    ),
    // Another emulator has all actions of KMS, which the programs of users may call.
    ...(options.otherServices === undefined ? [kmsService(model)] : []),
    logsService(parts.logGroups),
    ...(options.otherServices === undefined ? [cloudtrailService(iam)] : []),
    secretsService(parts.secrets),
    stsService({ iam, credentials, now: clock.wall, sessionMs: options.roleSessionMs }),
    fisService(run, iam, (instanceId) => {
      controls.recommendRebalance(instanceId);
      controls.interrupt(instanceId);
    }),
    iamService(
      iam,
      () => !run.faults.options.isNewAccount || model.serviceRoles.has('spot.amazonaws.com'),
      model.serviceRoles,
    ),
    cloudformationService({ stacks, cloud: parts.emulator }),
    eventsService(bus, deliverer, clock),
    sqsService(queues, iam),
    lambdaService({ functions, async }),
  ];
}

/** Checks the permissions of callers with the credentials of a role. */
const permissionCheck = ({ model }: Run, { events, elb, s3, stacks, secrets }: EmulatorParts) =>
  gate({
    iam: events.iam,
    model,
    elb: elb.model,
    hasObject: (bucket, key) => s3.hasObject(bucket, key),
    stackArn: (nameOrId) => stacks.find(nameOrId)?.id ?? null,
    secretArn: (id) => secrets.find(id)?.arn ?? null,
  });

function interfaceOf(
  { region, clock, dir, network, addresses, model }: Run,
  {
    elb,
    events,
    s3,
    instances,
    controls,
    alarms,
    logGroups,
    dashboards,
    parameters,
    documents,
    secrets,
    userKeys,
    deployerKeys,
  }: EmulatorParts,
  { url, history }: Endpoint,
): Omit<AwsEmulator, 'stop'> {
  const { iam, functions, queues, bus, async } = events;
  const { machines } = instances;
  return {
    ...controls,
    stackStatuses: new Map(),
    declared: model.declared,
    endpoint: url,
    region,
    runDir: dir.path,
    clock,
    userKeys,
    deployerKeys,
    environment: {
      AWS_ENDPOINT_URL: url,
      AWS_REGION: region,
      AWS_DEFAULT_REGION: region,
      AWS_ACCESS_KEY_ID: userKeys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: userKeys.secretAccessKey,
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    sharesAddress: addresses.isShared,
    network,
    iam,
    functions,
    queues,
    bus,
    async,
    elb,
    s3,
    alarms,
    logGroups,
    dashboards,
    secrets,
    parameters,
    documents,
    mapQueue: (mapping) => events.mapQueue(mapping),
    unmapQueue: (mappingId) => events.unmapQueue(mappingId),
    parameter: (name) => parameters.find(name)?.Value ?? null,
    calls: () => history.counts(),
    usage: async (instanceId) =>
      (await machines?.get(instanceId)?.usage()) ?? { processes: 0, rssBytes: 0, pssBytes: 0, cpuMs: 0 },
  };
}
