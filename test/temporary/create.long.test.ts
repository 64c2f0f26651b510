/** Creates and deletes temporary clusters with scripted responses of AWS. */
import { join } from 'node:path';
import {
  ACCOUNT,
  type Account,
  ARN,
  BUCKET,
  make,
  type Scenario,
  startAccount,
} from '@synkti/aws/test/scripted-account';
import { queryError } from '@synkti/aws/test/scripted-aws';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Workload } from '../../lib/index.ts';
import { requireBootstrap } from '../../lib/temporary/assets.ts';
import { openAws } from '../../lib/temporary/aws.ts';
import { createTemporaryCluster } from '../../lib/temporary/create.ts';
import { TemporaryClusterError } from '../../lib/temporary/error.ts';
import { listTemporaryClusters } from '../../lib/temporary/list.ts';
import type { TemporaryClusterOptions } from '../../lib/temporary/options.ts';

const BUNDLES = { context: { 'synkti:bundles': join(import.meta.dirname, '../lib/bundles') } };
const workload = Workload.process({ command: ['true'] });

let account: Account;
let saved: NodeJS.ProcessEnv;
const said: string[] = [];

beforeEach(() => {
  saved = { ...process.env };
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  said.length = 0;
});

afterEach(async () => {
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, saved);
  await account.aws.close();
});

async function play(scenario: Scenario): Promise<void> {
  account = await startAccount(scenario);
}

const options = (more: Partial<TemporaryClusterOptions> = {}): TemporaryClusterOptions => ({
  region: 'eu-west-1',
  endpoint: account.aws.endpoint,
  name: 'mine',
  nodes: 2,
  ready: 0,
  workload,
  onProgress: (line) => said.push(line),
  ...more,
});

const failure = async (check: Promise<unknown>): Promise<TemporaryClusterError> => {
  const error = await check.then(
    () => new Error('it went well'),
    (reason) => reason,
  );
  if (!(error instanceof TemporaryClusterError)) throw error;
  expect(error.message, 'one sentence').toMatch(/^[^\n]+\.$/);
  return error;
};

const asked = (name: string): number => account.calls().filter((call) => call === name).length;

describe('a temporary cluster', () => {
  it('has its own stack, which is deleted at the end of its scope', async () => {
    await play({
      making: ['CREATE_IN_PROGRESS', 'CREATE_COMPLETE'],
      deleting: ['DELETE_IN_PROGRESS', 'DELETE_COMPLETE'],
    });
    {
      await using cluster = await createTemporaryCluster(options({ tags: { team: 'a' } }), BUNDLES);
      expect(cluster).toMatchObject({ name: 'mine', endpoint: null, bucket: 'the-bucket', stackId: ARN });
      expect(account.stack.tags).toMatchObject({ team: 'a', 'synkti:temporary': 'true' });
      expect(asked('cloudformation DeleteStack')).toBe(0);
    }
    expect(asked('cloudformation CreateStack')).toBe(1);
    expect(asked('cloudformation DeleteStack')).toBe(1);
    expect(account.leases.length).toBe(1);
    expect(JSON.parse(account.leases[0] ?? '')).toMatchObject({ pid: process.pid, leaseSeconds: 900 });
    // The reconciler needs the role of the CDK bootstrap for the deletion.
    const params = new URLSearchParams(account.aws.calls.find(({ body }) => body.includes('Action=CreateStack'))?.body);
    expect(params.get('RoleARN')).toBe(`arn:aws:iam::${ACCOUNT}:role/cdk-hnb659fds-cfn-exec-role-${ACCOUNT}-eu-west-1`);
    expect(params.get('OnFailure')).toBe('DELETE');
    // Assets are reused, but the template is deleted.
    expect([...account.objects.keys()].filter((key) => key.endsWith('.zip')).length).toBe(4);
    expect([...account.objects.keys()].filter((key) => key.endsWith('.json'))).toEqual([]);
  });

  it('is deleted when the scope throws, and the exception is passed on', async () => {
    await play({});
    const scope = async (): Promise<void> => {
      await using _cluster = await createTemporaryCluster(options(), BUNDLES);
      throw new RangeError('of the program');
    };
    await expect(scope()).rejects.toThrow(RangeError);
    expect(account.stack.status).toBe('DELETE_COMPLETE');
  });

  it('is deleted only once, and leaves its assets to the next cluster', async () => {
    await play({});
    const cluster = await createTemporaryCluster(options(), BUNDLES);
    await Promise.all([cluster.delete(), cluster.delete()]);
    await cluster.delete();
    expect(asked('cloudformation DeleteStack')).toBe(1);
    expect((await failure(cluster.nodes())).code).toBe('DELETED');

    expect(said.some((line) => line.startsWith('uploaded 5 of 5 assets'))).toBe(true);
    said.length = 0;
    account.stack.status = null;
    account.stack.looks = 0;
    await (await createTemporaryCluster(options(), BUNDLES)).delete();
    expect(said.some((line) => line.includes('assets'))).toBe(false);
  });
});

it('a temporary cluster is created although CloudFormation shows its stack a moment later', async () => {
  let createdMs = 0;
  await play({
    instead: (_, name) => {
      if (name === 'cloudformation CreateStack') createdMs = performance.now();
      if (name !== 'cloudformation DescribeStacks' || performance.now() - createdMs > 200) return null;
      const absent = `<Code>ValidationError</Code><Message>Stack with id ${ARN} does not exist</Message>`;
      return { status: 400, body: `<ErrorResponse><Error><Type>Sender</Type>${absent}</Error></ErrorResponse>` };
    },
  });
  await (await createTemporaryCluster(options(), BUNDLES)).delete();
});

describe('createTemporaryCluster deletes all resources when', () => {
  it('CloudFormation fails, and names the first reason', async () => {
    await play({
      making: ['CREATE_IN_PROGRESS', 'DELETE_IN_PROGRESS'],
      events: [
        [
          'synkti-temporary-mine',
          'AWS::CloudFormation::Stack',
          'DELETE_IN_PROGRESS',
          'The following resource(s) failed',
        ],
        ['Role', 'AWS::IAM::Role', 'CREATE_FAILED', 'Resource creation canceled'],
        [
          'Alb',
          'AWS::ElasticLoadBalancingV2::LoadBalancer',
          'CREATE_FAILED',
          'The limit of load balancers is reached.',
        ],
      ],
    });
    const { code, message } = await failure(createTemporaryCluster(options(), BUNDLES));
    expect(code).toBe('STACK_FAILED');
    expect(message).toContain(
      'Alb (AWS::ElasticLoadBalancingV2::LoadBalancer): The limit of load balancers is reached',
    );
    expect(account.stack.status).toBe('DELETE_COMPLETE');
  });

  it('the caller aborts during the creation', async () => {
    await play({ making: ['CREATE_IN_PROGRESS'] });
    const given = new AbortController();
    const onProgress = (line: string): void => {
      if (line.includes('resources created')) given.abort();
    };
    const { code } = await failure(createTemporaryCluster(options({ signal: given.signal, onProgress }), BUNDLES));
    expect(code).toBe('ABORTED');
    expect(account.stack.status).toBe('DELETE_COMPLETE');
    expect([...account.objects.keys()].filter((key) => key.endsWith('.json'))).toEqual([]);
  });

  it('the caller aborted before the call, without creating anything', async () => {
    await play({});
    const { code } = await failure(createTemporaryCluster(options({ signal: AbortSignal.abort() }), BUNDLES));
    expect(code).toBe('ABORTED');
    expect(account.calls()).toEqual([]);
  });

  it('the nodes are not ready in time', async () => {
    await play({});
    let failed = await failure(createTemporaryCluster(options({ ready: 2, timeout: 2 }), BUNDLES));
    // A busy machine needs longer to create the stack.
    for (let timeout = 4; asked('ec2 DescribeInstances') === 0; timeout *= 2) {
      await account.aws.close();
      await play({});
      failed = await failure(createTemporaryCluster(options({ ready: 2, timeout }), BUNDLES));
    }
    expect(failed.code).toBe('NOT_READY');
    expect(failed.message).toContain('0 of 2 nodes serve');
    expect(account.stack.status).toBe('DELETE_COMPLETE');
  });

  it('the response to CreateStack is lost, because it finds the stack by its tag', async () => {
    let cuts = 0;
    await play({
      instead: ({ body }, name, { stack }) => {
        if (name !== 'cloudformation CreateStack') return null;
        if (stack.status === null) make(stack, new URLSearchParams(body));
        cuts += 1;
        return 'cut';
      },
    });
    const cluster = await createTemporaryCluster(options(), BUNDLES);
    expect(cuts).toBeGreaterThan(0);
    await cluster.delete();
    expect(account.stack.status).toBe('DELETE_COMPLETE');
  });

  it('another user deletes the stack during the creation', async () => {
    await play({ making: ['CREATE_IN_PROGRESS', 'DELETE_COMPLETE'], deleting: ['DELETE_COMPLETE'] });
    const { code, message } = await failure(createTemporaryCluster(options(), BUNDLES));
    expect(code).toBe('STACK_FAILED');
    expect(message).toContain('another user deleted it');
  });
});

describe('an existing stack with the same name', () => {
  it('is not changed', async () => {
    await play({});
    account.stack.status = 'CREATE_COMPLETE';
    account.stack.tags = { 'synkti:temporary': 'true', 'synkti:attempt': 'synkti-of-another' };
    const { code, message } = await failure(createTemporaryCluster(options(), BUNDLES));
    expect(code).toBe('NAME_TAKEN');
    expect(message).toContain('synkti-temporary-mine');
    expect(asked('cloudformation DeleteStack')).toBe(0);
    expect([...account.objects.keys()].filter((key) => key.endsWith('.json'))).toEqual([]);
  });
});

describe('a failed deletion', () => {
  it('is retried once, then the error lists the remaining resources', async () => {
    await play({
      deleting: ['DELETE_FAILED'],
      events: [
        ['Vpc', 'AWS::EC2::SecurityGroup', 'DELETE_FAILED', 'resource sg-1 has a dependent object'],
        ['Vpc', 'AWS::EC2::SecurityGroup', 'CREATE_COMPLETE', ''],
        ['Bucket', 'AWS::S3::Bucket', 'DELETE_COMPLETE', ''],
        ['Bucket', 'AWS::S3::Bucket', 'CREATE_COMPLETE', ''],
      ],
    });
    // The cluster remains, so it would receive the signals of other tests, and end this process.
    const cluster = await createTemporaryCluster(options({ onSignal: 'keep' }), BUNDLES);
    const { code, message } = await failure(cluster.delete());
    expect(code).toBe('LEFT_BEHIND');
    expect(message).toContain('resource sg-1 has a dependent object');
    expect(message).toContain('Remaining resources: Vpc (AWS::EC2::SecurityGroup).');
    expect(message).toContain('aws cloudformation delete-stack --stack-name synkti-temporary-mine');
    expect(asked('cloudformation DeleteStack')).toBe(2);
  });
});

it('a deletion that CloudFormation cancels is reported, and not awaited until its time limit', async () => {
  await play({
    instead: (_, name) => (name === 'cloudformation DeleteStack' ? { body: '<DeleteStackResponse/>' } : null),
  });
  const cluster = await createTemporaryCluster(options({ onSignal: 'keep' }), BUNDLES);
  const { code, message } = await failure(cluster.delete());
  expect(code).toBe('LEFT_BEHIND');
  expect(message).toContain('could not be deleted');
});

it('a second deletion request that fails is repeated', async () => {
  let requests = 0;
  await play({
    deleting: ['DELETE_FAILED', 'DELETE_COMPLETE'],
    instead: (_, name) => {
      if (name !== 'cloudformation DeleteStack') return null;
      requests += 1;
      if (requests === 1) return null;
      return requests === 2 ? queryError(400, 'OperationInProgress') : { body: '<DeleteStackResponse/>' };
    },
  });
  await (await createTemporaryCluster(options(), BUNDLES)).delete();
  expect(requests).toBe(3);
});

describe('createTemporaryCluster explains', () => {
  it('missing credentials', async () => {
    await play({});
    process.env.AWS_SHARED_CREDENTIALS_FILE = join(import.meta.dirname, './none');
    process.env.AWS_CONFIG_FILE = join(import.meta.dirname, './none');
    process.env.AWS_EC2_METADATA_DISABLED = 'true';
    const { code, message } = await failure(createTemporaryCluster(options({ profile: 'missing' }), BUNDLES));
    expect(code).toBe('CREDENTIALS');
    expect(message).toContain('"missing" has no credentials');
    expect(message).toContain('or use the option profile.');
    expect(account.calls()).toEqual([]);
  });

  it('a denied call with its action and resource', async () => {
    const denied = `<ErrorResponse><Error><Type>Sender</Type><Code>AccessDenied</Code><Message>User: arn:aws:iam::${ACCOUNT}:user/me is not authorized to perform: cloudformation:CreateStack on resource: ${ARN}</Message></Error></ErrorResponse>`;
    await play({
      instead: (_, name) => (name === 'cloudformation CreateStack' ? { status: 403, body: denied } : null),
    });
    const { code, message } = await failure(createTemporaryCluster(options(), BUNDLES));
    expect(code).toBe('DENIED');
    expect(message).toContain(`user/me may not call cloudformation:CreateStack on ${ARN}`);
    expect(asked('cloudformation DeleteStack')).toBe(0);
  });

  it('a missing CDK bootstrap', async () => {
    await play({ instead: (_, name) => (name === 's3 HEAD' ? { status: 404 } : null) });
    const aws = await openAws({ region: 'eu-west-1', endpoint: account.aws.endpoint });
    const caller = { account: ACCOUNT, arn: '', partition: 'aws' };
    const far = { ...aws, endpoint: null };
    const { code, message } = await failure(requireBootstrap(far, BUCKET, caller, new AbortController().signal));
    expect(code).toBe('BOOTSTRAP');
    expect(message).toContain(`npx cdk bootstrap aws://${ACCOUNT}/eu-west-1`);
    aws.close();
  });

  it('an unknown subnet', async () => {
    await play({});
    const { code, message } = await failure(createTemporaryCluster(options({ subnetIds: ['subnet-x'] }), BUNDLES));
    expect(code).toBe('NETWORK');
    expect(message).toContain('subnet-x');
  });

  it('validation errors of the construct', async () => {
    await play({});
    const { code, message } = await failure(
      createTemporaryCluster(options({ capacity: { onDemandBase: 5 } }), BUNDLES),
    );
    expect(code).toBe('TEMPLATE');
    expect(message).toContain('onDemandBase');
    expect(asked('cloudformation CreateStack')).toBe(0);
  });

  it("credentials that AWS doesn't know", async () => {
    await play({ instead: (_, name) => (name === 'ec2 DescribeVpcs' ? queryError(400, 'AuthFailure') : null) });
    expect((await failure(createTemporaryCluster(options(), BUNDLES))).code).toBe('CREDENTIALS');
  });
});

describe('listTemporaryClusters', () => {
  it('returns the owner and the time of the last lease renewal', async () => {
    await play({});
    const cluster = await createTemporaryCluster(options(), BUNDLES);
    const where = { region: 'eu-west-1', endpoint: account.aws.endpoint };
    expect(await listTemporaryClusters(where)).toEqual([
      {
        stackName: 'synkti-temporary-mine',
        stackId: ARN,
        status: 'CREATE_COMPLETE',
        createdAt: new Date('2026-01-01T00:00:00Z'),
        owner: expect.objectContaining({ pid: process.pid }),
        renewedAt: new Date('2026-01-01T00:10:00Z'),
      },
    ]);
    await cluster.delete();
    expect(await listTemporaryClusters(where)).toEqual([]);
  });
});
