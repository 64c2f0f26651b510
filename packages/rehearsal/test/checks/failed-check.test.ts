import { failedCheckText } from '@synkti/client/view';
import { expect, it } from 'vitest';
import { crowdedHint, type FailedCheck, serviceHint } from '../../src/service/service-log.ts';

const stateWith = (problem: FailedCheck) => ({ runningMs: 40_000, exits: 0, exit: null, problem });
const CHECK = 'GET /health on port 8080';

it.each([
  ['ECONNREFUSED', { errorCode: 'ECONNREFUSED' }, '--wait 90s'],
  ['status 503', { status: 503 }, '--wait 90s'],
  ['status 404', { status: 404 }, '--health /'],
  ['no answer within 2000 ms', { errorCode: 'ETIMEDOUT' }, 'healthCheck.timeout'],
  ['status 500', { status: 500 }, 'status 500.'],
])('a rehearsal shows a check that failed with %s, and ends with advice that can help', (result, cause, advice) => {
  const hint = serviceHint(stateWith({ text: `${CHECK}: ${result}`, ...cause }), 45_000);
  expect(hint).toContain(`The last failed check was ${CHECK}: ${result}.`);
  expect(hint).toContain(advice);
  expect(hint.includes('--wait')).toBe(advice.startsWith('--wait'));
});

it('a rehearsal does not blame a small machine for an error of the service', () => {
  expect(crowdedHint(stateWith({ text: `${CHECK}: status 500`, status: 500 }), 20, 2)).toBeNull();
});

it.each([
  [
    'traffic-port',
    'Health checks failed with these codes: [500]',
    'GET /up on port 80 from the load balancer: status 500',
  ],
  ['8081', 'Request timed out', 'GET /up on port 8081 from the load balancer: request timed out'],
])('describes a failed check of the load balancer on the port %s', (HealthCheckPort, reason, text) => {
  expect(failedCheckText({ HealthCheckPath: '/up', HealthCheckPort }, { port: 80, reason })).toBe(text);
});
