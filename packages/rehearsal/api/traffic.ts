export { type RunningTraffic, startTraffic } from '../src/service/traffic.ts';
