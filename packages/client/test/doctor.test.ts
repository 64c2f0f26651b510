/** Each check with good facts, bad facts, and unreadable facts. */

import { specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import type { Session } from '../src/account/session.ts';
import { examine } from '../src/doctor/checks.ts';
import type { Facts } from '../src/doctor/gather.ts';
import { filesIn, readImage } from '../src/doctor/gather.ts';
import { decisionOf, permissionChecksOf, readPermissions } from '../src/doctor/gather-iam.ts';
import {
  checkContainers,
  checkFiles,
  checkGossip,
  checkImage,
  checkPermissions,
  checkRoles,
  checkTemplate,
} from '../src/doctor/machine-checks.ts';
import { checkClock, checkNodes, checkTargetGroups, type GroupFacts } from '../src/doctor/traffic-checks.ts';
import { denied, facts, GROUP, HEALTHY_NODES, levels, mends, ok } from './doctor-facts.ts';
import { opsNode, UNREAD, view } from './scene.ts';

describe('doctor', () => {
  it('reports a healthy deployment as fine, with a hint about few instance types', () => {
    const findings = examine(facts());
    expect(findings.filter(({ level }) => level !== 'fine').map(({ check }) => check)).toEqual(['pools']);
  });

  it('reports unknown results when no facts are readable', () => {
    const dark = Object.fromEntries(
      Object.entries(facts()).map(([name, fact]) =>
        typeof fact === 'object' && fact !== null && 'ok' in fact ? [name, denied] : [name, fact],
      ),
    ) as unknown as Facts;
    const findings = examine(dark);
    expect(findings.filter(({ level }) => level === 'problem')).toEqual([]);
    expect(findings.filter(({ level }) => level === 'unknown').length).toBeGreaterThanOrEqual(12);
    for (const { text } of findings.filter(({ level }) => level === 'unknown'))
      expect(text).toContain('ada may not call');
  });

  it('names the complete command for each problem that one command fixes', () => {
    const bad = facts({
      quotas: ok([{ code: 'L-34B43A08', name: 'All Standard (A) Spot Instance Requests', value: 4 }]),
      roles: ok([{ name: 'AWSServiceRoleForEC2Spot', there: false }]),
      rules: ok([]),
      groups: ok([{ ...GROUP, deregistrationMs: 300_000 }]),
    });
    const commands = examine(bad)
      .flatMap(({ fix }) => fix ?? [])
      .filter((fix) => fix.startsWith('aws '));
    expect(commands).toHaveLength(5);
    for (const command of commands) expect(command).not.toMatch(/undefined|null|NaN/);
  });
});

describe('machines', () => {
  const template = (change: object) => {
    const { template: own } = facts();
    return facts({ template: ok(own.ok && own.value !== null ? { ...own.value, ...change } : null) });
  };

  it('checks the launch template', () => {
    expect(levels(checkTemplate(facts({ template: ok(null) })))).toEqual(['problem']);
    expect(levels(checkTemplate(template({ tokensRequired: false, instanceProfile: null, newestVersion: 4 })))).toEqual(
      ['warning', 'problem', 'warning'],
    );
    // A deployment without changes does not roll out a newer version.
    const [newer] = checkTemplate(template({ newestVersion: 4 }));
    expect(newer).toMatchObject({ fix: 'synkti update --dry-run --cluster web --region us-east-1' });
  });

  it('checks that the image exists, is available, and has the right architecture', () => {
    expect(levels(checkImage(facts({ image: ok(null) })))).toEqual(['problem']);
    expect(
      levels(checkImage(facts({ image: ok({ imageId: 'ami-1', state: 'deregistered', architecture: 'arm64' }) }))),
    ).toEqual(['problem']);
    const [wrong] = checkImage(facts({ image: ok({ imageId: 'ami-1', state: 'available', architecture: 'x86_64' }) }));
    expect(wrong?.text).toContain('launches of m7g.large, m6g.large fail');
    expect(levels(checkImage(template({ imageId: null })))).toEqual(['problem']);
    const partly = checkImage(facts({ types: denied })).map(({ check, level }) => `${check}: ${level}`);
    expect(partly).toEqual(['image: fine', 'architecture: unknown']);
  });

  it('reads the image ID from an SSM parameter as EC2 does', async () => {
    const sent = async ({ input }: { input: { Name?: string; ImageIds?: string[] } }) => {
      if (input.Name === '/images/web:2') return { Parameter: { Value: 'ami-2' } };
      if (input.Name !== undefined) throw Object.assign(new Error('none'), { name: 'ParameterNotFound' });
      return { Images: input.ImageIds?.map(() => ({ State: 'available', Architecture: 'arm64' })) };
    };
    const session = { client: async () => ({ send: sent }) } as unknown as Session;
    const image = { imageId: 'ami-2', state: 'available', architecture: 'arm64' };
    expect(await readImage(session, 'resolve:ssm:/images/web:2')).toEqual(image);
    expect(await readImage(session, 'ami-2')).toEqual(image);
    expect(await readImage(session, 'resolve:ssm:/images/none')).toBeNull();
  });

  it('checks files and the bucket', () => {
    expect(levels(checkFiles(facts({ files: ok([{ url: 's3://b/k', there: false }]) })))).toEqual(['fine', 'problem']);
    const script = Buffer.from(
      '#!/bin/bash\nretry aws s3 cp "s3://my-bucket/a/agent.mjs" /opt\naws s3 sync s3://my-bucket/b/ x; rm s3://\n',
    ).toString('base64');
    expect(filesIn(script)).toEqual(['s3://my-bucket/a/agent.mjs', 's3://my-bucket/b/']);
    expect(filesIn('')).toEqual([]);
  });

  it('reports a container image that its registry has lost, also that of a sidecar', () => {
    const [api] = specOf().workloads;
    const workload = { ...api, kind: 'container', image: 'shop:1', sidecars: [{ name: 'proxy', image: 'proxy:1' }] };
    const containerImages = new Map([
      ['shop:1', ok(true)],
      ['proxy:1', ok(false)],
    ]) as Facts['containerImages'];
    const findings = checkContainers(facts({ containerImages }, { workloads: [workload as never] }));
    expect(levels(findings)).toEqual(['fine', 'problem']);
    expect(findings[1]?.text).toMatch(/^The registry lacks the image of api\.proxy, proxy:1\./);
  });

  it('names the command that checks a container image, if its registry gives no answer', () => {
    const container = (image: string) => {
      const [api] = specOf().workloads;
      return checkContainers(
        facts({}, { workloads: [{ ...api, kind: 'container', image, args: [], gpus: 0 } as never] }),
      )[0]?.fix;
    };
    expect(container('123456789012.dkr.ecr.eu-west-1.amazonaws.com/team/app:1.2')).toBe(
      'aws ecr describe-images --registry-id 123456789012 --repository-name team/app --image-ids imageTag=1.2 --region eu-west-1',
    );
    expect(container('nginx:1.27')).toBe('docker manifest inspect nginx:1.27');
  });

  it('checks permissions and service-linked roles', () => {
    const refused = { action: 's3:PutObject', resource: 'arn:aws:s3:::b/slots/0.json', allowed: false };
    const [wrong] = checkPermissions(facts({ permissions: ok([{ ...refused, missingKeys: [] }]) }));
    expect(wrong).toMatchObject({
      level: 'problem',
      text: 'The role of the nodes does not allow s3:PutObject on arn:aws:s3:::b/slots/0.json.',
    });
    const spot = { name: 'AWSServiceRoleForEC2Spot', there: true };
    expect(mends(checkRoles(facts({ roles: ok([{ ...spot, there: false }]) })))).toBe(
      'aws iam create-service-linked-role --aws-service-name spot.amazonaws.com',
    );
    // Instant fleets do not need their role.
    const withoutFleet = ok([spot, { name: 'AWSServiceRoleForEC2Fleet', there: false }]);
    expect(levels(checkRoles(facts({ roles: withoutFleet })))).toEqual(['fine']);
  });

  it('advises no deployment if the organization denies launches', () => {
    const denial = { EvalActionName: 'ec2:CreateFleet', EvalDecision: 'explicitDeny' } as const;
    const decision = decisionOf({ ...denial, OrganizationsDecisionDetail: { AllowedByOrganizations: false } });
    const permissions = ok([{ action: 'ec2:CreateFleet', resource: 'fleet/*', ...decision }]);
    expect(mends(checkPermissions(facts({ permissions })))).toMatch(/^Ask the organization's administrator/);
  });

  it('does not miss the role for Spot in a cluster that starts from zero', () => {
    const roles = ok([{ name: 'AWSServiceRoleForEC2Spot', there: false }]);
    const scaling = { min: 0, max: 3, targets: [] } as never;
    expect(checkRoles(facts({ roles }, { scaling }))).toMatchObject([
      { level: 'fine', text: expect.stringContaining('not exist yet') },
    ]);
  });

  it('does not report permissions as fine when the nodes have no role', async () => {
    const iam = { send: async () => ({ InstanceProfile: { Roles: [] } }) };
    const session = { region: 'us-east-1', client: async () => iam } as unknown as Session;
    const read = (profile: string | null) => readPermissions(session, specOf(), profile, Promise.resolve(denied));
    const permissions = ok(await read('web'));
    expect(levels(checkPermissions(facts({ permissions })))).toEqual(['problem']);
    // The check of the launch template reports these problems.
    expect(await read(null)).toEqual([]);
    expect(levels(checkPermissions(facts({ permissions, template: ok(null) })))).toEqual(['unknown']);
    expect(levels(checkPermissions({ ...template({ instanceProfile: null }), permissions }))).toEqual(['unknown']);
  });

  it('reports a permission as unknown when the simulation lacks a condition key', () => {
    const missing = { MissingContextValues: ['ec2:SourceInstanceARN'] };
    const base = { EvalActionName: 'ec2:TerminateInstances', EvalDecision: 'implicitDeny' as const };
    const key = { allowed: false, missingKeys: ['ec2:SourceInstanceARN'] };
    expect(decisionOf({ ...base, ...missing })).toEqual(key);
    const ofResource = {
      EvalResourceName: 'arn:aws:ec2:::instance/i-1',
      EvalResourceDecision: base.EvalDecision,
      ...missing,
    };
    expect(decisionOf({ ...base, ResourceSpecificResults: [ofResource] })).toEqual(key);
    expect(decisionOf(base)).toEqual({ allowed: false, missingKeys: [] });
    // The simulator can ignore the given value.
    expect(decisionOf(base, [{ ContextKeyName: 'ec2:SourceInstanceARN', ContextKeyValues: ['arn'] }])).toEqual(key);
    expect(decisionOf({ ...base, ...missing, EvalDecision: 'explicitDeny' }).missingKeys).toEqual([]);

    const permission = { action: 'ec2:TerminateInstances', resource: 'i-1', ...key };
    expect(checkPermissions(facts({ permissions: ok([permission]) }))).toEqual([
      {
        check: 'permissions',
        level: 'unknown',
        text: 'The IAM policy simulator cannot evaluate ec2:TerminateInstances on i-1, because it has no value for ec2:SourceInstanceARN.',
        fix: null,
      },
    ]);
  });

  it('simulates all actions of the agents in the partition of the role', () => {
    const asks = permissionChecksOf(specOf(), '123456789012', 'cn-north-1', 'arn:aws-cn:iam::123456789012:role/web');
    expect(asks.every(({ resource }) => resource === '*' || resource.startsWith('arn:'))).toBe(true);
    expect(
      asks.filter(({ action }) => action.startsWith('s3:')).every(({ resource }) => resource.startsWith('arn:aws-cn:')),
    ).toBe(true);
    expect(new Set(asks.map(({ action }) => action))).toContain('ec2:TerminateInstances');
  });

  it('checks the security group rules for gossip', () => {
    const rule = (change: object) => ({
      groupId: 'sg-1',
      protocol: 'udp',
      fromPort: 7946,
      toPort: 7946,
      groups: ['sg-1'],
      cidrs: [],
      ...change,
    });
    expect(levels(checkGossip(facts({ rules: ok([rule({}), rule({ protocol: 'tcp' })]) })))).toEqual(['fine']);
    const [udpOnly] = checkGossip(facts({ rules: ok([rule({})]) }));
    expect(udpOnly?.fix).toBe(
      'aws ec2 authorize-security-group-ingress --group-id sg-1 --protocol tcp --port 7946 --source-group sg-1 --region us-east-1',
    );
    expect(
      levels(
        checkGossip(
          facts({ rules: ok([rule({ toPort: 7_000, fromPort: 6_000 }), rule({ protocol: 'tcp', groups: ['sg-9'] })]) }),
        ),
      ),
    ).toEqual(['problem', 'problem']);
    const from = (...cidrs: string[]) =>
      levels(checkGossip(facts({ rules: ok([rule({ protocol: '-1', groups: [], cidrs })]) })));
    expect(from('203.0.113.7/32')).toEqual(['problem', 'problem']);
    expect(from('10.0.0.0/24')).toEqual(['problem', 'problem']);
    expect(from('10.0.1.0/25', '10.0.0.0/24')).toEqual(['problem', 'problem']);
    expect(from('10.0.1.0/24', '10.0.0.0/24')).toEqual(['fine']);
    expect(from('10.0.0.0/16')).toEqual(['fine']);
    expect(levels(checkGossip(template({ securityGroupIds: [] })))).toEqual(['warning']);
    const [first, ...rest] = HEALTHY_NODES;
    const parted = facts({ view: ok(view([{ ...(first ?? opsNode(0)), aliveMembers: 1 }, ...rest])) });
    expect(checkGossip(parted)).toContainEqual(
      expect.objectContaining({ level: 'problem', text: expect.stringContaining('Network partition') }),
    );
    expect(levels(checkNodes(parted))).not.toContain('warning');
  });
});

describe('traffic', () => {
  const group = (change: Partial<GroupFacts>) => checkTargetGroups(facts({ groups: ok([{ ...GROUP, ...change }]) }));

  it.each<[string, Partial<GroupFacts>, string[], string]>([
    ['well', {}, ['fine'], ''],
    [
      'the default delay of AWS',
      { deregistrationMs: 300_000 },
      ['problem'],
      'Key=deregistration_delay.timeout_seconds,Value=115',
    ],
    ['a long delay', { deregistrationMs: 90_000 }, ['fine'], ''],
    ['the delay of the construct', { deregistrationMs: 115_000 }, ['fine'], ''],
    ['slow start', { slowStartMs: 30_000 }, ['warning'], 'Key=slow_start.duration_seconds,Value=0'],
    [
      'slow health checks',
      { intervalMs: 30_000, unhealthyAfter: 5 },
      ['warning'],
      '--health-check-interval-seconds 10',
    ],
    ['IP targets', { targetType: 'ip' }, ['problem'], ''],
    ['no load balancer', { balancers: 0 }, ['warning'], ''],
    ['a network load balancer', { protocol: 'TCP' }, ['warning'], ''],
    ['another VPC', { vpcId: 'vpc-9' }, ['problem'], ''],
  ])('checks a target group with %s', (_, change, expected, fix) => {
    const findings = group(change);
    expect(levels(findings)).toEqual(expected);
    expect(mends(findings)).toContain(fix);
  });

  it('reports a missing target group', () => {
    expect(levels(checkTargetGroups(facts({ groups: ok([]) })))).toEqual(['problem']);
    expect(checkTargetGroups(facts({ groups: ok([]) }, { workloads: [] }))).toEqual([]);
  });

  it('checks the clock and the nodes', () => {
    expect(levels(checkClock(facts({ clockAheadMs: -90_000 })))).toEqual(['warning']);
    expect(checkClock(facts({ clockAheadMs: null }))).toEqual([]);
    expect(levels(checkNodes(facts()))).toEqual(['fine', 'fine']);
    expect(levels(checkNodes(facts({ view: ok(view(HEALTHY_NODES, UNREAD)) })))).toEqual(['unknown', 'fine']);
    const old = view([...HEALTHY_NODES.slice(0, 2), opsNode(2, 1, { templateVersion: 1, zone: 'us-east-1b' })]);
    expect(checkNodes(facts({ view: ok(old) })).map(({ check, level }) => [check, level])).toEqual([
      ['nodes', 'fine'],
      ['agent versions', 'warning'],
    ]);
    expect(levels(checkNodes(facts({ view: ok(view(HEALTHY_NODES.slice(0, 2))) })))).toContain('problem');
  });
});
