import { LlmEngine } from '../llm/engine.ts';
import { LlamaEngine } from '../llm/llama.ts';

/**
 * The engine of rehearsals with `--llm`. Arguments: the path of llama.cpp's server and of a model. Without them, it generates
 * text without meaning. Environment: HOST (0.0.0.0), PORT (8000), and TOKENS_PER_SECOND (20) of each answer.
 * After SIGTERM, it aborts the answers that do not end within its shutdown timeout, and exits with code 0. `Workload.vllm`
 * configures vLLM in the same way.
 */
const { HOST = '0.0.0.0', PORT = '8000', TOKENS_PER_SECOND = '20' } = process.env;
/** Less than the shortened stop timeout of a rehearsal. */
const SHUTDOWN_TIMEOUT_MS = 2_500;
const [program, model] = process.argv.slice(2);
const engine =
  program === undefined || model === undefined
    ? new LlmEngine(Number(TOKENS_PER_SECOND))
    : await LlamaEngine.start(program, model);
engine.server.on('error', (error) => {
  process.stderr.write(`Cannot serve on ${HOST}:${PORT}: ${error.message}\n`);
  process.exit(1);
});
engine.server.listen(Number(PORT), HOST);

process.on('SIGINT', () => {});
process.once('SIGTERM', () => {
  setTimeout(() => engine.server.closeAllConnections(), SHUTDOWN_TIMEOUT_MS);
  void engine.stop().then(() => process.exit(0));
});
