import { expect, it } from 'vitest';
import { adaptSpec } from '../src/stack/adapt-spec.ts';

const STUB = { command: ['stub'], inFlightPath: null };

function stubOf(fields: object): Record<string, unknown> {
  const workloads = [{ name: 'web', kind: 'container', image: 'web:1', port: 8080, ...fields }];
  const spec = JSON.stringify({ format: 1, launch: { templateId: 'lt-1' }, workloads });
  const { value } = adaptSpec(spec, { stubs: { web: STUB } }, { hereOf: () => null, portOf: (port) => port });
  return JSON.parse(value).workloads[0];
}

it('does not run the health check command of a container on this machine', () => {
  const stub = stubOf({ healthCommand: { command: ['rm', '/tmp/checked'] }, workingDirectory: '/app' });
  expect(stub).toEqual({ name: 'web', kind: 'process', command: ['stub'], port: 8080 });
});

it('tells a stub the other ports that health checks use', () => {
  const stub = stubOf({ health: { path: '/', port: 8081 }, balancerHealthPort: 8082 });
  expect(stub.environment).toEqual({ SYNKTI_HEALTH_PORTS: '8081,8082' });
  expect(stubOf({ health: { path: '/', port: 8080 } }).health).not.toHaveProperty('port');
});
