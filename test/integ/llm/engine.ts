/** The engine of rehearsals, with vLLM's counters for the cache. It names itself, and says how a request has arrived. */
import type { RequestListener } from 'node:http';
import { LlmEngine } from '@synkti/rehearsal/test/internals';

const { HOST = '', PORT } = process.env;
const engine = new LlmEngine(20);
const [serve] = engine.server.listeners('request') as [RequestListener];
engine.server.removeAllListeners('request').on('request', (request, response) => {
  response.setHeader('x-node', request.headers.host?.endsWith(':8000') ? HOST : 'load balancer');
  if (request.url !== '/metrics') return serve(request, response);
  const { requests, inFlight } = engine;
  const hits = requests.length - new Set(requests.map(({ user }) => user)).size;
  const metrics = {
    num_requests_running: inFlight,
    prefix_cache_queries_total: 100 * requests.length,
    prefix_cache_hits_total: 100 * hits,
  };
  response.end(
    Object.entries(metrics)
      .map(([name, value]) => `vllm:${name} ${value}\n`)
      .join(''),
  );
});
engine.server.listen(Number(PORT), HOST);
process.once('SIGTERM', () => void engine.stop().then(() => process.exit(0)));
