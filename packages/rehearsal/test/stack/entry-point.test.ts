import {
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  CreateRuleCommand,
  CreateTargetGroupCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { startEmulator } from '@synkti/emulator';
import { type AwsEmulator, type Clients, openClients } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { entryPointTo, requestFor, trafficTarget } from '../../src/stack/entry-point.ts';
import { clientConfig } from '../../src/stage.ts';

describe('request for a listener rule', () => {
  it('matches its path, host, and headers', () => {
    expect(requestFor([{ Field: 'path-pattern', PathPatternConfig: { Values: ['/api/*', '/v?/*'] } }])).toEqual({
      path: '/api/',
      headers: {},
    });
    expect(
      requestFor([
        { Field: 'path-pattern', Values: ['/v?/*.json'] },
        { Field: 'host-header', HostHeaderConfig: { Values: ['*.example.com'] } },
        { Field: 'http-header', HttpHeaderConfig: { HttpHeaderName: 'X-Team', Values: ['blue'] } },
        { Field: 'http-request-method', HttpRequestMethodConfig: { Values: ['POST', 'GET'] } },
      ]),
    ).toEqual({ path: '/vx/.json', headers: { host: '.example.com', 'X-Team': 'blue' } });
  });

  it('has a valid URL also if the pattern of the rule begins with a wildcard', () => {
    const { path, headers } = requestFor([{ Field: 'path-pattern', Values: ['*.json'] }]);
    const at = (requestPath: string) => trafficTarget({ url: 'http://127.0.0.1:80', path, headers }, requestPath).url;
    expect([at('/'), at('/a'), at('a')]).toEqual(['/.json', '/a', '/a'].map((end) => `http://127.0.0.1:80${end}`));
  });

  it('rejects other methods and conditions', () => {
    expect(() => requestFor([{ Field: 'http-request-method', HttpRequestMethodConfig: { Values: ['POST'] } }])).toThrow(
      /a condition on http-request-method, but the rehearsal sends only plain GET requests/,
    );
    expect(() => requestFor([{ Field: 'query-string' }])).toThrow(/query-string/);
  });
});

describe('entry point of a stack', () => {
  const zones = [{ name: 'eu-west-1a', subnetId: 'subnet-a' }];
  let cloud: AwsEmulator;
  let clients: Clients;
  beforeAll(async () => {
    cloud = await startEmulator({ seed: 1, region: 'eu-west-1', zones, pools: [], machine: null });
    clients = openClients(cloud);
  });
  afterAll(async () => {
    clients.close();
    await cloud.stop();
  });

  async function group(Name: string): Promise<string> {
    const { TargetGroups } = await clients.elb.send(
      new CreateTargetGroupCommand({ Name, Port: 80, Protocol: 'HTTP', VpcId: 'vpc-1' }),
    );
    return TargetGroups?.[0]?.TargetGroupArn ?? '';
  }

  it('uses the default action or a rule of a listener', async () => {
    const [all, some, none] = [await group('all'), await group('some'), await group('none')];
    const { LoadBalancers } = await clients.elb.send(
      new CreateLoadBalancerCommand({ Name: 'web', Subnets: ['subnet-a'] }),
    );
    const { Listeners } = await clients.elb.send(
      new CreateListenerCommand({
        LoadBalancerArn: LoadBalancers?.[0]?.LoadBalancerArn,
        Protocol: 'HTTP',
        Port: 80,
        DefaultActions: [{ Type: 'forward', TargetGroupArn: all }],
      }),
    );
    await clients.elb.send(
      new CreateRuleCommand({
        ListenerArn: Listeners?.[0]?.ListenerArn,
        Priority: 10,
        Conditions: [{ Field: 'path-pattern', PathPatternConfig: { Values: ['/api/*'] } }],
        Actions: [{ Type: 'forward', TargetGroupArn: some }],
      }),
    );
    const url = cloud.elb.balancers()[0]?.listeners[0]?.url;
    const config = clientConfig(cloud);
    expect(await entryPointTo([all], cloud, config)).toEqual({ url, path: null, headers: {} });
    expect(await entryPointTo([some], cloud, config)).toEqual({ url, path: '/api/', headers: {} });
    expect(await entryPointTo([none], cloud, config)).toBeNull();
  });
});
