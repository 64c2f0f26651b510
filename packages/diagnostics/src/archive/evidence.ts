/**
 * Collects what is needed to understand a fault of a cluster. A broken cluster lacks many parts, and its user may lack
 * permissions, so each part is read on its own, and a failure only adds a line to the list of missing parts.
 */
import { FilterLogEventsCommand } from '@aws-sdk/client-cloudwatch-logs';
import { GetConsoleOutputCommand } from '@aws-sdk/client-ec2';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { describeInstances } from '@synkti/aws/describe';
import { classify } from '@synkti/aws/errors';
import { deniedAction } from '@synkti/aws/failure';
import { serviceUrl } from '@synkti/aws/hosts';
import { allOf } from '@synkti/aws/pages';
import { inParallel } from '@synkti/aws/parallel';
import { listPage, readBounded } from '@synkti/aws/s3';
import { callJson, NoSuchCluster, openCluster, type Session } from '@synkti/client';
import { journalLine, readJournal, runOnNode, shellCommand } from '@synkti/client/change';
import { findStack, listStacks, stackEvents, stackResources } from '@synkti/client/stacks';
import { opsNode } from '@synkti/client/view';
import { TAG } from '@synkti/core/cloud/tags';
import { isServing } from '@synkti/core/slots/nodes';
import { specParameterName } from '@synkti/core/spec/spec';
import { bootReportIn } from '@synkti/core/text/boot-report';
import { isObject, jsonIn } from '@synkti/core/text/json';
import { DAY_MS, MIB } from '@synkti/core/units';
import { withWaitingTasks } from '@synkti/jobs/reports';
import { z } from 'zod';
import type { ArchiveFiles } from './archive.ts';
import { type Denial, denialsIn, distinctDenials } from './denials.ts';
import { hasSafeReason, SLOT_SENTENCES, safeConsoleLine, safeFields, safeLogLine } from './safe-fields.ts';

export interface Subject {
  readonly cluster: string;
  /** If this is absent, the stack is found by the spec. */
  readonly stack?: string | undefined;
  /** This is true only for a cluster of the end-to-end test. It has no input of a user, so no field is left out. */
  readonly isOfTest?: boolean;
}

export interface Evidence {
  readonly files: ArchiveFiles;
  readonly missing: readonly { readonly path: string; readonly why: string }[];
  readonly denials: readonly Denial[];
}

/** Each of these limits keeps the newest. */
const MOST = { nodes: 12, objects: 40, agentLines: 1_000, functionLines: 2_000, pages: 50 } as const;

class Collector {
  readonly files: Record<string, unknown> = {};
  readonly missing: Evidence['missing'][number][] = [];
  readonly denials: Denial[] = [];

  readonly session: Session;
  readonly subject: Subject;

  constructor(session: Session, subject: Subject) {
    this.session = session;
    this.subject = subject;
  }

  /** Returns null after a failure. Its message can quote anything, so users' archives get only its code. */
  async read<T>(path: string, work: () => Promise<T>): Promise<T | null> {
    try {
      return await work();
    } catch (error) {
      const denied = deniedAction(error)?.action;
      const { message } = this.session.explain(error);
      const code = error instanceof NoSuchCluster ? 'The cluster does not exist' : classify(error).code;
      const why = denied === undefined ? code : `The permission ${denied} is missing`;
      this.denials.push(...denialsIn(message));
      this.missing.push({ path, why: this.subject.isOfTest === true ? message : why });
      return null;
    }
  }

  /** Reads a part, and stores what `safe` returns for it. */
  async add<T>(path: string, work: () => Promise<T>, safe: (whole: T) => unknown = safeFields): Promise<T | null> {
    const whole = await this.read(path, work);
    if (whole === null) return null;
    this.denials.push(...denialsIn(JSON.stringify(whole)));
    this.files[path] = this.subject.isOfTest === true ? whole : safe(whole);
    return whole;
  }

  addLog(path: string, work: () => Promise<readonly string[]>): Promise<unknown> {
    const parsed = async (): Promise<unknown[]> => (await work()).map((line) => jsonIn(line) ?? line);
    return this.add(path, parsed, (lines) => lines.flatMap((line) => safeLogLine(JSON.stringify(line)) ?? []));
  }
}

export async function collectEvidence(session: Session, subject: Subject): Promise<Evidence> {
  const collector = new Collector(session, subject);
  const { cluster } = subject;
  const spec = await collector.add('spec.json', async () => {
    const command = new GetParameterCommand({ Name: specParameterName(cluster), WithDecryption: true });
    return jsonIn((await (await session.client('ssm')).send(command)).Parameter?.Value ?? '') ?? {};
  });
  const { bucket, clusterUid } = isObject(spec) ? spec : { bucket: undefined, clusterUid: undefined };
  await collector.add('status.json', async () => {
    const view = await (await openCluster({ cluster }, session)).readView({ reports: [] });
    const { atMs, slots, zones, workloads, issues, release, load } = await withWaitingTasks(session, view);
    const brief = slots.map(({ nodes, ...slot }) => ({
      ...slot,
      nodes: nodes.map(({ node, condition, health }) => ({ instanceId: node.instanceId, condition, health })),
    }));
    return { atMs, slots: brief, zones, workloads, issues, release, load };
  });
  await addStack(collector, String(clusterUid));
  await addNodes(collector);
  if (typeof bucket === 'string') await addBucket(collector, bucket);
  const denials = distinctDenials(collector.denials);
  const { files, missing } = collector;
  return { files: { ...files, 'denied-calls.json': denials, 'missing.json': missing }, missing, denials };
}

const FUNCTION_LOG = /Fallback(Interruption|Termination|Reconciler|Lifecycle)Log[\dA-F]{8}$/;

/** @param uid the first digits of the stack's ID */
async function addStack(collector: Collector, uid: string): Promise<void> {
  const { session, subject } = collector;
  const cloudformation = await session.client('cloudformation');
  const id = await collector.read('stack-events.jsonl', async () => {
    const found =
      subject.stack === undefined
        ? (await listStacks(cloudformation)).find(({ StackId }) => StackId?.includes(`/${uid}-`))
        : await findStack(cloudformation, subject.stack);
    if (found?.StackId === undefined) throw Object.assign(new Error('There is no stack.'), { name: 'StackNotFound' });
    return found.StackId;
  });
  if (id === null) return;
  await collector.add(
    'stack-events.jsonl',
    async () =>
      (await stackEvents(cloudformation, id)).map((event) => {
        const { Timestamp, LogicalResourceId, ResourceType = '', ResourceStatus, ResourceStatusReason } = event;
        return {
          time: Timestamp?.toISOString(),
          LogicalResourceId,
          ResourceType,
          ResourceStatus,
          ResourceStatusReason,
        };
      }),
    (events) =>
      events.map((one) => safeFields(one, new Set(hasSafeReason(one.ResourceType) ? ['ResourceStatusReason'] : []))),
  );
  const resources = await collector.read('functions/', () => stackResources(cloudformation, id));
  const rules = (resources ?? []).filter(
    ({ ResourceType, LogicalResourceId }) =>
      ResourceType === 'AWS::Events::Rule' && LogicalResourceId?.includes('Fallback'),
  );
  await collector.add('rules.jsonl', () =>
    inParallel(rules, async ({ LogicalResourceId, PhysicalResourceId: name }) => ({
      LogicalResourceId,
      state: name === undefined ? null : await ruleState(session, name),
    })),
  );
  for (const { LogicalResourceId = '', PhysicalResourceId: group, ResourceStatus } of resources ?? []) {
    const name = FUNCTION_LOG.exec(LogicalResourceId)?.[1]?.toLowerCase();
    if (name === undefined || group === undefined || ResourceStatus === 'DELETE_COMPLETE') continue;
    const lines = await collector.read(`functions/${name}.jsonl`, () => readLogGroup(session, group));
    // A stack can have several clusters. The lines with metrics repeat what the others say.
    const isOwn = (line: string): boolean => line.includes(`"cluster":"${subject.cluster}"`);
    const own = (lines ?? []).filter(
      (line) => !line.startsWith('{"_aws"') && (subject.isOfTest === true || isOwn(line)),
    );
    if (own.length > 0) await collector.addLog(`functions/${name}.jsonl`, async () => own.slice(-MOST.functionLines));
  }
}

const ruleList = z.object({ Rules: z.array(z.object({ Name: z.string(), State: z.string() })) });

/** Returns whether a rule of EventBridge is enabled, or null if it does not exist. */
async function ruleState(session: Session, name: string): Promise<string | null> {
  const { region } = session;
  const url = serviceUrl('events', region);
  const service = {
    name: 'events',
    region,
    url,
    jsonVersion: '1.1',
    targetPrefix: 'AWSEvents',
    timeoutMs: 20_000,
  } as const;
  const { Rules } = ruleList.parse(await callJson(session, service, 'ListRules', { NamePrefix: name }));
  return Rules.find(({ Name }) => Name === name)?.State ?? null;
}

/** Returns the lines of the last day, oldest first. A page can be empty although more follow. */
export async function readLogGroup(session: Session, logGroupName: string): Promise<string[]> {
  const logs = await session.client('logs');
  const [lines, startTime] = [[] as string[], Date.now() - DAY_MS];
  let nextToken: string | undefined;
  for (let page = 0; page < MOST.pages; page++) {
    const answer = await logs.send(new FilterLogEventsCommand({ logGroupName, startTime, nextToken }));
    for (const { message = '' } of answer.events ?? []) lines.push(message.trimEnd());
    nextToken = answer.nextToken;
    if (nextToken === undefined) break;
  }
  return lines;
}

async function addNodes(collector: Collector): Promise<void> {
  const { session, subject } = collector;
  const ec2 = await session.client('ec2');
  const nodes = await collector.add('nodes.json', async () => {
    const Filters = [{ Name: `tag:${TAG.cluster}`, Values: [subject.cluster] }];
    return (await describeInstances(ec2, { Filters })).flatMap((instance) => opsNode(instance) ?? []);
  });
  // A node that does not serve has more to tell.
  const byInterest = (nodes ?? []).toSorted(
    (a, b) => Number(isServing(a)) - Number(isServing(b)) || b.launchTimeMs - a.launchTimeMs,
  );
  await inParallel(byInterest.slice(0, MOST.nodes), async ({ instanceId, state }) => {
    const output = await collector.read(`consoles/${instanceId}.txt`, async () => {
      // The buffered output of a running node can be old. Only Nitro instances offer the latest.
      const read = (Latest?: true) => ec2.send(new GetConsoleOutputCommand({ InstanceId: instanceId, Latest }));
      const { Output = '' } = await (state === 'running' ? read(true).catch(() => read()) : read());
      return Buffer.from(Output, 'base64').toString('utf8');
    });
    if (subject.isOfTest === true ? output : bootReportIn(output ?? '')) {
      await collector.add(`consoles/${instanceId}.txt`, async () => output ?? '', safeConsoleLine);
    }
    if (state !== 'running') return;
    await collector.addLog(`agents/${instanceId}.jsonl`, async () => {
      const command = shellCommand(journalLine(null, { lines: MOST.agentLines }, null), 30_000);
      const end = await runOnNode(session, instanceId, command, new AbortController().signal);
      if (end.type === 'ended') return readJournal(end.stdout).lines;
      throw Object.assign(new Error(end.type === 'failed' ? end.why : ''), { name: 'NodeUnreachable' });
    });
  });
}

async function addBucket(collector: Collector, Bucket: string): Promise<void> {
  const { session } = collector;
  const s3 = await session.client('s3');
  const newest = async (Prefix: string, pattern: RegExp): Promise<{ key: string; text: string }[]> => {
    const listed = await allOf(
      async (ContinuationToken) => {
        const { objects, next } = await listPage(s3, { Bucket, Prefix, ContinuationToken });
        return { objects, NextToken: next };
      },
      ({ objects }) => objects,
    );
    const chosen = listed.filter(({ key }) => pattern.test(key)).sort((a, b) => a.modifiedMs - b.modifiedMs);
    return inParallel(chosen.slice(-MOST.objects), async ({ key }) => {
      const { Body } = await s3.send(new GetObjectCommand({ Bucket, Key: key }));
      return { key, text: String(await readBounded(Body, MIB)) };
    });
  };
  for (const folder of ['incidents', 'launches', 'slots']) {
    const read = async (): Promise<unknown[]> =>
      (await newest(`${folder}/`, /^\w+\/[\w.-]+\.json$/)).map(({ key, text }) => ({
        name: key,
        ...Object(jsonIn(text)),
      }));
    await collector.add(`${folder}.jsonl`, read, (all) =>
      safeFields(all, folder === 'slots' ? SLOT_SENTENCES : undefined),
    );
  }
  // The folder also has the output of workloads, whose keys have another form.
  const finalLogs = await collector.read('agents/', () => newest('final-logs/', /^final-logs\/i-[\da-f]+-\d+\.log$/));
  for (const { key, text } of finalLogs?.slice(-MOST.nodes) ?? []) {
    const path = key.replace(/^final-logs\/(.*)\.log$/, 'agents/$1-final.jsonl');
    await collector.addLog(path, async () => text.trimEnd().split('\n'));
  }
}
