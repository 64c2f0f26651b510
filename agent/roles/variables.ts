/** Keeps the variables of a workload and of its image from getting between its SDK and the agent. */
import { ECS_ADDRESS } from './ecs-endpoint.ts';
import { DOMAIN } from './endpoint.ts';

export type Variables = Readonly<Record<string, string>>;

export const LOOPBACK = '127.0.0.1';
const DISABLED = 'AWS_EC2_METADATA_DISABLED';

/** Returns the hosts at which these variables tell an SDK to ask the agent. */
const agentHostsIn = (variables: Variables): readonly string[] => [
  ...(variables.AWS_EC2_METADATA_SERVICE_ENDPOINT?.includes(`.${DOMAIN}:`) ? [`.${DOMAIN}`] : []),
  ...(variables.AWS_CONTAINER_CREDENTIALS_FULL_URI?.startsWith(`http://${LOOPBACK}:`) ? [LOOPBACK] : []),
  ...(variables.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI === undefined ? [] : [ECS_ADDRESS]),
];

/**
 * Exempts the agent from a program's proxy, which could not reach it and must not see the token.
 *
 * @param variables all variables of the program, including those of its role
 */
export function proxyBypass(variables: Variables): Variables {
  const hosts = agentHostsIn(variables);
  const usesProxy = Object.keys(variables).some((name) => /^(http|all)_proxy$/i.test(name));
  if (!usesProxy || hosts.length === 0) return {};
  const extended = (existing = ''): string =>
    // Some clients accept the wildcard only as the whole value.
    existing === '*' ? existing : [...new Set([...existing.split(',').filter(Boolean), ...hosts])].join();
  const { NO_PROXY: upper, no_proxy: lower } = variables;
  return { NO_PROXY: extended(upper ?? lower), no_proxy: extended(lower ?? upper) };
}

const parse = (entries: readonly string[]): Variables =>
  Object.fromEntries(entries.map((entry) => [entry.replace(/=.*/s, ''), entry.replace(/^[^=]*=?/, '')]));

/** @param entries the variables of a container, as `NAME=value` */
export const hasRole = (entries: readonly string[]): boolean => agentHostsIn(parse(entries)).length > 0;

/** Returns the variables for a container with a role, once those of its image are known. */
export function withImageVariables(entries: readonly string[], ofImage: readonly string[]): readonly string[] {
  const own = parse(entries);
  const all = { ...parse(ofImage), ...own };
  // JavaScript SDKs take any value as true, and the CRT an empty one. For Docker, a name without a value removes it.
  const removed = DISABLED in all && agentHostsIn(own).includes(`.${DOMAIN}`) ? [DISABLED] : [];
  const kept = Object.entries({ ...own, ...proxyBypass(all) }).filter(([name]) => !removed.includes(name));
  return [...kept.map(([name, value]) => `${name}=${value}`), ...removed];
}
