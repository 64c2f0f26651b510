/** Sends requests to a service and counts the failures. Drills use it too. */

export { type RunningTraffic, startTraffic } from '../src/service/traffic.ts';
