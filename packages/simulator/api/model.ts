/** The parts of the simulator with which `synkti forecast` plays a real cluster's settings. */

export { estimate } from '../src/campaign/stats.ts';
export { drawExponential } from '../src/draw.ts';
export type { Lane, Market, PoolMarket } from '../src/market/market.ts';
export { evenSpread, onDemandService, singleZone, spotHedge } from '../src/policies/service.ts';
export { runService } from '../src/service/run.ts';
