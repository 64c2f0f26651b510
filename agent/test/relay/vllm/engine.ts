/** Starts the API server of a real vLLM with a scripted engine core (server.py), and builds requests for it. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { VLLM_PYTHON } from '@synkti/testing/programs';
import { listen } from '../setup.ts';

export interface Vllm {
  readonly url: string;
  readonly process: ChildProcess;
}

export function startVllm(started: ChildProcess[], args: readonly string[], tokenSeconds = 0.002): Promise<Vllm> {
  const all = ['--reasoning-parser=qwen3', '--enable-auto-tool-choice', ...args];
  return startScript(started, new URL('server.py', import.meta.url), all, { TOKEN_SECONDS: String(tokenSeconds) });
}

/** Also kills the processes that vLLM has started. */
export function killVllm({ pid, exitCode, signalCode }: ChildProcess): void {
  if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, 'SIGKILL');
}

export async function startScript(
  started: ChildProcess[],
  script: URL,
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<Vllm> {
  const placeholder = createServer();
  const url = await listen(placeholder);
  await new Promise((resolve) => placeholder.close(resolve));
  const options = { env: { ...process.env, ...variables }, detached: true };
  const child = spawn(VLLM_PYTHON ?? '', [fileURLToPath(script), `--port=${new URL(url).port}`, ...args], options);
  started.push(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (text) => {
      output = (output + text).slice(-4_000);
    });
  }
  while ((await fetch(`${url}/health`).catch(() => null))?.ok !== true) {
    if (child.exitCode !== null) throw new Error(`vLLM did not start:\n${output}`);
    await sleep(250);
  }
  return { url, process: child };
}

/** A streamed chat whose answer has this raw text. */
export const reciting = (text: string, more: object = {}): Record<string, unknown> => ({
  model: 'm',
  messages: [{ role: 'user', content: JSON.stringify([text]) }],
  stream: true,
  stream_options: { include_usage: true },
  ...more,
});

const properties = { city: { type: 'string' }, days: { type: 'integer' } };
export const TOOLS = [
  { type: 'function' as const, function: { name: 'weather', parameters: { type: 'object', properties } } },
];

export const hermesCall = (args: object): string =>
  `<tool_call>\n{"name": "weather", "arguments": ${JSON.stringify(args)}}\n</tool_call>`;

export const xmlCall = (args: object): string => {
  const parameters = Object.entries(args).map(([name, value]) => `<parameter=${name}>\n${value}\n</parameter>\n`);
  return `<tool_call>\n<function=weather>\n${parameters.join('')}</function>\n</tool_call>`;
};
