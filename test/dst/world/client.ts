/** Connects the real code of the command line to the models of AWS. */
import { Readable } from 'node:stream';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { Session } from '@synkti/client';
import { readAnswers } from '@synkti/client/test/internals';
import { type ClusterView, viewOf } from '@synkti/client/view';
import type { StoreCall, StoreEntry, StoreOutcome } from '@synkti/core/cloud/store-calls';
import { chance, randomInt } from '@synkti/core/rng';
import { sizedSpec } from '@synkti/core/scaling/size';
import { SUBMITTED } from '@synkti/core/tasks/queue/keys';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import { messageOf } from '@synkti/core/text/error-message';
import { describe, instanceOutput } from '@synkti/emulator/test/internals';
import { withWaitingTasks } from '@synkti/jobs/reports';
import { BUCKET, REGION } from './setup.ts';
import type { World } from './world.ts';

/** A request fails with this after its sender was turned off, or has given up. */
export class NoAnswer extends Error {}

interface StoreOptions {
  /** True if requests fail during an outage. Otherwise they wait for its end. */
  readonly givesUp?: boolean;
  readonly isTurnedOff?: () => boolean;
}

/** The queue as clients see it. Like the SDK, it repeats a request that gets no response. */
export function queueStoreOf(world: World, by: string, { givesUp, isTurnedOff }: StoreOptions = {}): QueueStore {
  const { queue, rng, weather, s3 } = world;
  async function send(call: StoreCall): Promise<StoreOutcome> {
    for (;;) {
      const isDown = world.cloud.outages.has('s3');
      if (isTurnedOff?.() || (isDown && givesUp)) throw new NoAnswer();
      await queue.sleep(5 + randomInt(rng, 60));
      // What a repeated creation can do after a node has archived its task is not the subject here.
      if (!isDown && !chance(rng, weather.lostCalls)) return s3.carryOut(by, call);
      await queue.sleep(2_000);
    }
  }
  async function request<Op extends StoreCall['op']>(call: StoreCall & { op: Op }) {
    const outcome = await send(call);
    if (!outcome.ok) throw new Error(outcome.error.message);
    return outcome.value as (StoreOutcome<Op> & { ok: true })['value'];
  }
  const listSome: QueueStore['listSome'] = async (prefix, { pages, after }) => {
    const entries: StoreEntry[] = [];
    for (let page = 1; ; page++) {
      const listing = await request({ op: 'list', prefix, after: entries.at(-1)?.key ?? after ?? null });
      entries.push(...listing.entries);
      if (!listing.more || page === pages) return { ...listing, entries };
    }
  };
  const put = async (key: string, body: string, etag: string | null): Promise<boolean> =>
    (await send({ op: 'put', key, body, etag })).ok || s3.objects.get(key)?.body === body;
  return {
    bucket: BUCKET,
    listSome,
    list: (prefix) => listSome(prefix, { pages: Number.POSITIVE_INFINITY }),
    get: (key) => request({ op: 'get', key }),
    create: (key, body) => put(key, body, null),
    replace: put,
    remove: async (keys) => void (await send({ op: 'delete', keys })),
    async announce() {
      await send({ op: 'put', key: SUBMITTED, body: world.setup.hasOldClient ? '{}' : String(queue.nowMs) });
      world.functions.onSubmission();
    },
    async copy(key, write) {
      await send({ op: 'get', key });
      const found = s3.objects.get(key);
      if (found !== undefined) await write(Buffer.from(found.body));
      return found !== undefined;
    },
  };
}

type Input = Readonly<Record<string, string>>;

/** The responses to the SDK commands of `synkti status`. They take no time, and no fault hits them. */
const RESPONSES: Readonly<Record<string, (world: World, input: Input) => object>> = {
  DescribeInstancesCommand: (world) => {
    const { ec2 } = world.cloud;
    return {
      Reservations: [{ Instances: describe(ec2, {}, world.context()).items.map((r) => instanceOutput(r, ec2)) }],
    };
  },
  DescribeTargetHealthCommand: ({ cloud }, { TargetGroupArn = '' }) => ({
    TargetHealthDescriptions: [...cloud.targetsIn(TargetGroupArn)].map((Id) => ({
      Target: { Id, Port: 8080 },
      TargetHealth: cloud.passesCheck(Id) ? { State: 'healthy' } : { State: 'unhealthy', Reason: 'Target.Timeout' },
    })),
  }),
  DescribeTargetGroupsCommand: () => ({ TargetGroups: [{ HealthCheckPath: '/health' }] }),
  DescribeInstanceTypesCommand: () => ({}),
  GetConsoleOutputCommand: () => ({}),
  /** The attributes of a stack that has every feature. */
  GetParameterCommand: () => ({ Parameter: { Value: `,features=${Object.keys(FEATURES).join(' ')},release=source` } }),
  GetObjectCommand: ({ s3 }, { Key = '' }) => {
    const found = s3.objects.get(Key);
    if (found === undefined)
      throw Object.assign(new Error(Key), { name: 'NoSuchKey', $metadata: { httpStatusCode: 404 } });
    return { Body: Readable.from([Buffer.from(found.body)]), ETag: found.etag, LastModified: new Date(found.atMs) };
  },
  ListObjectsV2Command: ({ s3 }, { Prefix = '', StartAfter, ContinuationToken }) => {
    const { entries, more } = s3.list(Prefix, ContinuationToken ?? StartAfter ?? null);
    return {
      Contents: entries.map((e) => ({ Key: e.key, ETag: e.etag, Size: e.bytes, LastModified: new Date(e.modifiedMs) })),
      IsTruncated: more,
      NextContinuationToken: more ? entries.at(-1)?.key : undefined,
    };
  },
};

interface Command {
  readonly input: Input;
  readonly middlewareStack: { resolve(handler: () => Promise<object>, context: object): (args: object) => unknown };
}

function sessionOf(world: World): Session {
  const client = {
    config: {},
    async send(command: Command) {
      const respond = RESPONSES[command.constructor.name];
      if (respond === undefined) throw new Error(`Add ${command.constructor.name} to test/dst/world/client.ts.`);
      const output = respond(world, command.input);
      // Listings take S3's clock from this header.
      const response = { headers: { date: new Date(world.context().wallMs + world.setup.s3SkewMs).toUTCString() } };
      await command.middlewareStack.resolve(async () => ({ output, response }), {})({});
      return output;
    },
  };
  return {
    region: REGION,
    endpoint: null,
    profile: null,
    calls: [],
    client: async () => client as never,
    clockAheadMs: () => 0,
    explain: (error) => new Error(messageOf(error)),
    close() {},
  };
}

/** What `synkti status` shows. */
export async function readStatus(world: World): Promise<ClusterView> {
  const session = sessionOf(world);
  const spec = sizedSpec(world.spec, world.size);
  const answers = await readAnswers(session, spec, { prices: [], reports: [] });
  const times = { atMs: world.context().wallMs, specChangedMs: world.cloud.parameter?.changedMs ?? null };
  const view = await withWaitingTasks(session, viewOf(spec, REGION, { ...answers, ...times }));
  const [unseen] = view.unseen;
  if (unseen !== undefined) throw new Error(`The status lacks ${unseen.what}: ${unseen.why}`);
  return view;
}
