import { type AwsBehavior, DEFAULT_BEHAVIOR, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { describe as describeInstances, describeStatus } from '../../src/ec2/model/describe.ts';
import { createFleet } from '../../src/ec2/model/fleet.ts';
import { nextDeadlineMs } from '../../src/ec2/model/launch.ts';
import { fail, interrupt, shutDownFromInside, terminate } from '../../src/ec2/model/life.ts';
import { setCapacity } from '../../src/ec2/model/pools.ts';
import { runInstances } from '../../src/ec2/model/run.ts';
import { createTemplateVersion, templateOf, versionOf } from '../../src/ec2/model/templates.ts';
import type { Ec2Options } from '../../src/ec2/model/types.ts';
import { codeOf, launch, launchOne, pass, states } from './helpers.ts';
import { fleetRequest, world } from './world.ts';

const playing = (behavior: Partial<AwsBehavior>, options: Partial<Ec2Options> = {}) =>
  world({ ...options, behavior: { ...DEFAULT_BEHAVIOR, ...behavior } });

const ON_DEMAND = { TargetCapacitySpecification: { TotalTargetCapacity: 1 } };

describe('client tokens', () => {
  test('launch once for the same request, and reject another one', () => {
    const at = world();
    const id = launchOne(at, 't');
    expect(launchOne(at, 't')).toBe(id);
    expect(codeOf(() => launch(at, 't', { TargetCapacitySpecification: { TotalTargetCapacity: 2 } }))).toBe(
      'IdempotentParameterMismatch',
    );
    expect(codeOf(() => launch(at, 't', { TagSpecifications: [] }))).toBe('IdempotentParameterMismatch');
    expect(at.model.instances.size).toBe(1);
  });

  test('are optional: every call without a token launches', () => {
    const at = world();
    expect(launchOne(at)).not.toBe(launchOne(at));
  });

  test.each([
    ['error', 'IdempotentInstanceTerminated'],
    ['instance', 'OK'],
  ] as const)('return for a terminated instance: %s', (fleetTokenAfterTermination, code) => {
    const at = playing({ fleetTokenAfterTermination });
    const id = launchOne(at, 't');
    terminate(at.model, [id], at.ctx());
    expect(codeOf(() => launch(at, 't'))).toBe(code);
    pass(at, 5_000);
    pass(at, 3_600_000);
    expect(at.model.instances.size).toBe(0);
    expect(codeOf(() => launch(at, 't'))).toBe(code);
    expect(at.model.instances.size).toBe(0);
  });

  test.each(['used', 'unused'] as const)('are %s after a failed attempt', (fleetTokenAfterFailure) => {
    const at = playing({ fleetTokenAfterFailure });
    setCapacity(at.model, {}, 0);
    expect(launch(at, 't')).toMatchObject({ Instances: [], Errors: { length: 4 } });
    setCapacity(at.model, {}, null);
    expect(launch(at, 't').Instances).toHaveLength(fleetTokenAfterFailure === 'used' ? 0 : 1);
  });

  test('can return an empty response for a repeated call, without a launch', () => {
    const at = playing({ fleetTokenRepeat: 'empty' });
    launchOne(at, 't');
    expect(launch(at, 't')).toMatchObject({ Instances: [], Errors: [] });
    expect(at.model.instances.size).toBe(1);
  });

  test.each([
    ['account', 1],
    ['role', 2],
    ['none', 3],
  ] as const)('are shared by %s', (fleetTokenScope, launched) => {
    const at = playing({ fleetTokenScope });
    for (const [role, session] of [
      ['node', 'i-1'],
      ['node', 'i-2'],
      ['function', 'sweep'],
    ] as const) {
      for (let repeat = 0; repeat < 2; repeat++) {
        createFleet(at.model, fleetRequest(at, 't'), at.ctx(), { role, session });
      }
    }
    expect(at.model.instances.size).toBe(launched);
  });

  test('can be reused after a rejected request', () => {
    const at = world();
    const LaunchTemplateSpecification = { LaunchTemplateId: 'lt-00000000000000000', Version: '1' };
    const bad = { LaunchTemplateConfigs: [{ LaunchTemplateSpecification }] };
    expect(codeOf(() => launch(at, 't', bad))).toBe('InvalidLaunchTemplateId.NotFound');
    expect(codeOf(() => launch(at, 't'))).toBe('OK');
  });

  test('apply only to one zone in RunInstances', () => {
    const at = world();
    const request = (SubnetId: string) =>
      ({ ClientToken: 't', MinCount: 1, MaxCount: 1, InstanceType: 'm5.large', SubnetId }) as const;
    const run = (SubnetId: string) => runInstances(at.model, request(SubnetId), at.ctx())[0]?.instanceId;
    expect(run('subnet-a')).toBe(run('subnet-a'));
    expect(run('subnet-a')).not.toBe(run('subnet-b'));
    expect(codeOf(() => runInstances(at.model, { ...request('subnet-a'), MaxCount: 2 }, at.ctx()))).toBe(
      'IdempotentParameterMismatch',
    );
  });

  const step = fc.oneof(
    { weight: 5, arbitrary: fc.record({ do: fc.constant('launch' as const), token: fc.nat(3), variant: fc.nat(1) }) },
    fc.record({ do: fc.constant('terminate' as const), nth: fc.nat(5) }),
    fc.record({ do: fc.constant('interrupt' as const), nth: fc.nat(5) }),
    fc.record({ do: fc.constant('wait' as const), ms: fc.nat(30_000) }),
    fc.record({ do: fc.constant('capacity' as const), to: fc.constantFrom(0, 1, null) }),
  );

  test('launch at most one instance, regardless of other calls', () => {
    fc.assert(
      fc.property(
        fc.array(step, { maxLength: 40 }),
        fc.record({
          behavior: fc.record({
            fleetTokenRepeat: fc.constantFrom(...UNVERIFIED_BEHAVIOR.fleetTokenRepeat),
            fleetTokenAfterFailure: fc.constantFrom(...UNVERIFIED_BEHAVIOR.fleetTokenAfterFailure),
            fleetTokenAfterTermination: fc.constantFrom(...UNVERIFIED_BEHAVIOR.fleetTokenAfterTermination),
          }),
          describeLagMs: fc.constantFrom(0, 5_000),
        }),
        (steps, { behavior, describeLagMs }) => {
          const at = playing(behavior, { describeLagMs });
          const launchedBy = new Map<string, Set<string>>();
          const variantOf = new Map<string, number>();
          const ids: string[] = [];
          for (const one of steps) {
            switch (one.do) {
              case 'launch': {
                const token = `t${one.token}`;
                const usedBefore = at.model.tokens.has(`fleet:${token}`);
                const code = codeOf(() => {
                  const SpotOptions = {
                    InstanceInterruptionBehavior: one.variant === 1 ? 'stop' : 'hibernate',
                  } as const;
                  const answer = launch(at, token, { SpotOptions });
                  for (const id of answer.Instances.flatMap((part) => part.InstanceIds ?? [])) {
                    launchedBy.set(token, (launchedBy.get(token) ?? new Set()).add(id));
                    if (!ids.includes(id)) ids.push(id);
                  }
                });
                const other = usedBefore && variantOf.get(token) !== one.variant;
                expect(code === 'IdempotentParameterMismatch').toBe(other);
                if (!other && code === 'OK') variantOf.set(token, one.variant);
                break;
              }
              case 'terminate':
                codeOf(() => terminate(at.model, ids.slice(one.nth, one.nth + 1), at.ctx()));
                break;
              case 'interrupt':
                codeOf(() => interrupt(at.model, ids[one.nth] ?? 'i-00000000', { noticeMs: 2_000 }, at.ctx()));
                break;
              case 'wait':
                pass(at, one.ms);
                break;
              case 'capacity':
                setCapacity(at.model, {}, one.to);
                break;
            }
          }
          for (const launched of launchedBy.values()) expect(launched.size).toBe(1);
          expect(at.model.nextSeq - 1).toBe(ids.length);
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe('pools', () => {
  test.each([
    ['best', [6, 0, 0]],
    ['spread', [2, 2, 2]],
  ] as const)('of equal price are selected with fleetPoolChoice=%s', (fleetPoolChoice, expected) => {
    const zones = ['a', 'b', 'c'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
    const pools = zones.map(({ name }) => ({
      instanceType: 'm5.large',
      zone: name,
      spotPrice: 0.03,
      onDemandPrice: 0.1,
      capacity: null,
    }));
    const at = world({ pools, behavior: { ...DEFAULT_BEHAVIOR, fleetPoolChoice } });
    for (let i = 0; i < 6; i++) launch(at, `t${i}`);
    const perZone = zones.map(
      ({ name }) => [...at.model.instances.values()].filter(({ record }) => record.zone === name).length,
    );
    expect(perZone).toEqual(expected);
  });

  test('can fill a part of a fleet, with errors for the others', () => {
    const at = world();
    setCapacity(at.model, { capacityType: 'spot' }, 0, 'VcpuLimitExceeded');
    setCapacity(at.model, { zone: 'us-east-1b', capacityType: 'spot' }, 2);
    const target = { TotalTargetCapacity: 4, DefaultTargetCapacityType: 'spot' } as const;
    const { Instances, Errors } = launch(at, undefined, { TargetCapacitySpecification: target });
    expect(Instances.flatMap(({ InstanceIds }) => InstanceIds)).toHaveLength(2);
    expect(Errors.map(({ ErrorCode }) => ErrorCode).sort()).toEqual([
      'InsufficientInstanceCapacity',
      'VcpuLimitExceeded',
      'VcpuLimitExceeded',
    ]);
    expect(
      launch(at, undefined, { SpotOptions: { MinTargetCapacity: 1 } }).Errors.map(({ ErrorCode }) => ErrorCode),
    ).toEqual(['UnfulfillableCapacity', 'UnfulfillableCapacity', 'UnfulfillableCapacity']);
    expect(launch(at, undefined, ON_DEMAND).Instances[0]?.Lifecycle).toBe('on-demand');
  });

  test('regain capacity when an instance terminates', () => {
    const at = world();
    setCapacity(at.model, {}, 0);
    setCapacity(at.model, { zone: 'us-east-1a' }, 1);
    const id = launchOne(at);
    expect(launch(at).Instances).toEqual([]);
    terminate(at.model, [id], at.ctx());
    expect(launch(at).Instances).toHaveLength(1);
  });

  test('require permission to create the service-linked role for the first spot request', () => {
    const at = world();
    const by = (allowed: boolean) =>
      createFleet(at.model, fleetRequest(at, undefined), at.ctx(), {
        role: 'r',
        session: 's',
        canCreateRole: () => allowed,
      });
    const codes = by(false).Errors.map(({ ErrorCode }) => ErrorCode);
    expect(new Set(codes)).toEqual(
      new Set(['AuthFailure.ServiceLinkedRoleCreationNotPermitted', 'UnfulfillableCapacity']),
    );
    expect(by(true).Instances).toHaveLength(1);
    expect(by(false).Instances).toHaveLength(1);
  });

  test('report a full subnet and an unknown type as errors', () => {
    const at = world({ nextAddress: () => null });
    expect(launch(at).Errors.map(({ ErrorCode }) => ErrorCode)).toContain('InsufficientFreeAddressesInSubnet');
    const other = world();
    const [config] = fleetRequest(other, undefined).LaunchTemplateConfigs ?? [];
    const Overrides = [{ InstanceType: 'x9.huge' as 'm5.large', SubnetId: 'subnet-a' }];
    const { Errors } = launch(other, undefined, { LaunchTemplateConfigs: [{ ...config, Overrides }] });
    expect(Errors.map(({ ErrorCode }) => ErrorCode)).toEqual(['Unsupported', 'UnfulfillableCapacity']);
  });

  test.each([
    ['ami-0123456789abcdef0', []],
    ['ami-12345678', []],
    ['ami-1234', []],
    ['resolve:ssm:/images/web', []],
    ['ami-0123456789abcdef', ['InvalidAMIID.Malformed']],
    ['web-image', ['InvalidAMIID.Malformed']],
  ])('launch from %s with the errors %j', (ImageId, codes) => {
    const at = world();
    const template = templateOf(at.model, at.templateId, undefined);
    const data = { ...versionOf(template, '1').data, ImageId };
    createTemplateVersion(template, { description: null, data }, at.ctx());
    const LaunchTemplateSpecification = { LaunchTemplateId: at.templateId, Version: '2' };
    const { Errors } = launch(at, undefined, {
      LaunchTemplateConfigs: [{ LaunchTemplateSpecification, Overrides: [{ InstanceType: 'm5.large' }] }],
    });
    expect([...new Set(Errors.map(({ ErrorCode }) => ErrorCode))]).toEqual(
      codes.length === 0 ? [] : [...codes, 'UnfulfillableCapacity'],
    );
  });
});

describe('the lifecycle of an instance', () => {
  test('is pending, running, shutting-down, terminated, and then invisible', () => {
    const at = world();
    const id = launchOne(at);
    expect(nextDeadlineMs(at.model)).toBe(16_000);
    expect(states(at)).toEqual(['pending']);
    expect(pass(at, 15_999).map(({ type }) => type)).toEqual(['state']);
    expect(pass(at, 1)).toMatchObject([{ from: 'pending', to: 'running' }]);
    terminate(at.model, [id], at.ctx());
    expect(terminate(at.model, [id], at.ctx())).toEqual([
      {
        InstanceId: id,
        PreviousState: { Code: 32, Name: 'shutting-down' },
        CurrentState: { Code: 32, Name: 'shutting-down' },
      },
    ]);
    expect(pass(at, 5_000)).toMatchObject([
      { to: 'shutting-down', cause: 'user' },
      { to: 'terminated', cause: 'user' },
    ]);
    pass(at, 3_599_999);
    expect(states(at)).toEqual(['terminated']);
    pass(at, 1);
    expect(states(at)).toEqual([]);
  });

  test('ends with a reason when the machine shuts itself down', () => {
    const at = world();
    shutDownFromInside(at.model, launchOne(at), at.ctx());
    pass(at, 5_000);
    expect(describeInstances(at.model, {}, at.ctx()).items).toMatchObject([
      { state: 'terminated', stateReason: { Code: 'Client.InstanceInitiatedShutdown' } },
    ]);
  });

  test('continues when a batch contains an invalid ID', () => {
    const at = world();
    const id = launchOne(at);
    expect(codeOf(() => terminate(at.model, [id, 'i-00000000000000000'], at.ctx()))).toBe('InvalidInstanceID.NotFound');
    expect(codeOf(() => terminate(at.model, [id, 'junk'], at.ctx()))).toBe('InvalidInstanceID.Malformed');
    expect(states(at)).toEqual(['pending']);
  });

  test('ends after an interruption notice, and a repeated notice changes nothing', () => {
    const at = world();
    const id = launchOne(at);
    pass(at, 16_000);
    interrupt(at.model, id, { noticeMs: 120_000 }, at.ctx());
    interrupt(at.model, id, { noticeMs: 1 }, at.ctx());
    expect(pass(at, 0).map(({ type }) => type)).toEqual(['interruption-notice']);
    expect(pass(at, 119_999)).toEqual([]);
    expect(pass(at, 1)).toMatchObject([{ type: 'reclaimed' }, { to: 'shutting-down', cause: 'interruption' }]);
    const [record] = describeInstances(at.model, {}, at.ctx()).items;
    expect(record?.stateReason?.Code).toBe('Server.SpotInstanceTermination');
    expect(codeOf(() => interrupt(at.model, id, { noticeMs: 1 }, at.ctx()))).toBe('IncorrectInstanceState');
  });

  test('ends without an interruption when it terminates before the deadline', () => {
    const at = world();
    const id = launchOne(at);
    interrupt(at.model, id, { noticeMs: 10_000 }, at.ctx());
    terminate(at.model, [id], at.ctx());
    expect(pass(at, 60_000).map((one) => (one.type === 'state' ? one.to : one.type))).toEqual([
      'pending',
      'interruption-notice',
      'shutting-down',
      'terminated',
    ]);
  });

  test('ends in stopped after stop and hibernate, and on-demand instances are not interrupted', () => {
    const at = world();
    const id = launchOne(at);
    interrupt(at.model, id, { action: 'hibernate', noticeMs: 0 }, at.ctx());
    pass(at, 0);
    expect(states(at)).toEqual(['stopping']);
    pass(at, 5_000);
    expect(states(at)).toEqual(['stopped']);
    const own = launch(at, undefined, ON_DEMAND).Instances[0]?.InstanceIds?.[0] ?? '';
    expect(codeOf(() => interrupt(at.model, own, { noticeMs: 1 }, at.ctx()))).toBe('UnsupportedOperation');
  });

  test('ends late after a failure, or only fails its status checks', () => {
    const at = world();
    const [seen, unseen] = [launchOne(at), launchOne(at)];
    pass(at, 16_000);
    fail(at.model, seen, 3_000, at.ctx());
    fail(at.model, unseen, null, at.ctx());
    expect(pass(at, 2_999).map(({ type }) => type)).toEqual(['failed', 'failed']);
    const status = () =>
      describeStatus(at.model, { IncludeAllInstances: true }, at.ctx()).items.map(
        (one) => `${one.state} ${one.status}`,
      );
    expect(status()).toEqual(['running impaired', 'running impaired']);
    pass(at, 1);
    expect(status()).toEqual(['shutting-down not-applicable', 'running impaired']);
  });

  test('passes its status checks after a while', () => {
    const at = world({ statusCheckMs: 60_000 });
    launchOne(at);
    pass(at, 16_000);
    const status = () => describeStatus(at.model, {}, at.ctx()).items.map((one) => one.status);
    expect(status()).toEqual(['initializing']);
    pass(at, 60_000);
    expect(status()).toEqual(['ok']);
  });
});
