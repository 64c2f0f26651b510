/**
 * The entry point of the answer relay (server.ts). After SIGTERM or SIGINT, it finishes the answers in progress, and
 * exits with code 0. It is configured with environment variables:
 *
 *     ENGINES_URL      the address of the engines' load balancer (required)
 *     HOST, PORT       where the relay listens (default: 0.0.0.0 and 8080)
 *     MAX_SILENCE_MS   how long a stream may be silent before another engine is asked (default: 1500)
 *     REASONING_END    the text with which the model ends its reasoning (default: </think>)
 *
 * ENGINES_TARGET_GROUP turns on affinity. It is the ARN of the engines' target group. The relay then also needs AWS
 * credentials, and finds the other relays with the agent's SYNKTI_NODE_IP and SYNKTI_NODES_FILE. With ENGINES_CLUSTER,
 * it publishes the errors of the engines under that name.
 */
import { messageOf } from '@synkti/core/text/error-message';
import { createLog } from '../base/log.ts';
import type { AffinityOptions } from './affinity.ts';
import { HINT_PORT } from './peers.ts';
import { Relay } from './server.ts';

function exitInvalid(name: string, expected: string): never {
  process.stderr.write(`${name} is ${JSON.stringify(process.env[name] ?? '')}. Use ${expected}.\n`);
  process.exit(2);
}

function readInteger(name: string, defaultValue: number, min: number, max: number): number {
  const text = process.env[name] ?? '';
  const value = text === '' ? defaultValue : Number(text);
  return Number.isInteger(value) && value >= min && value <= max
    ? value
    : exitInvalid(name, `a whole number from ${min} to ${max}`);
}

async function readAffinity(): Promise<AffinityOptions | undefined> {
  const { ENGINES_TARGET_GROUP: arn, SYNKTI_NODE_IP: address, SYNKTI_NODES_FILE: nodesFile } = process.env;
  if (!arn) return undefined;
  const region =
    /^arn:[\w-]+:elasticloadbalancing:([\w-]+):\d+:targetgroup\//.exec(arn)?.[1] ??
    exitInvalid('ENGINES_TARGET_GROUP', 'the ARN of the target group of the engines');
  // Only a relay with affinity loads the SDK.
  const { targetReader } = await import('./targets.ts');
  const peers = address && nodesFile ? { address, port: HINT_PORT, nodesFile } : undefined;
  const cluster = process.env.ENGINES_CLUSTER;
  const publishErrors = cluster ? (await import('./error-metrics.ts')).errorPublisher(cluster, { region }) : undefined;
  return { readNodes: targetReader(arn, { region }), publishErrors, peers };
}

const enginesUrl = process.env.ENGINES_URL ?? '';
if (!/^https?:/.test(enginesUrl) || !URL.canParse(enginesUrl)) {
  exitInvalid('ENGINES_URL', 'the address of the load balancer of the engines, for example http://10.0.0.5');
}
const host = process.env.HOST ?? '0.0.0.0';
const port = readInteger('PORT', 8080, 0, 65_535);
const log = createLog('info');
const relay = new Relay({
  enginesUrl: new URL(enginesUrl),
  silenceMs: readInteger('MAX_SILENCE_MS', 1_500, 100, 600_000),
  reasoningEnd: process.env.REASONING_END ?? '</think>',
  affinity: await readAffinity(),
  log,
});

relay.server.on('error', (error) => {
  process.stderr.write(`Cannot listen on ${host}:${port}: ${error.message}\n`);
  process.exit(1);
});
relay.server.listen(port, host, () => {
  const address = relay.server.address();
  log.write('info', 'listening', { host, port: typeof address === 'object' && address !== null ? address.port : port });
});

// A bug in the handling of one request must not end all other answers.
process.on('uncaughtException', (error) => log.write('error', 'request-failed', { reason: messageOf(error) }));

let isStopping = false;
const stop = (): void => {
  if (isStopping) return;
  isStopping = true;
  relay.stop().then(() => process.exit(0));
};
process.on('SIGTERM', stop);
process.on('SIGINT', stop);
