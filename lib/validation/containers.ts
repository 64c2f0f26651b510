/** Finds container settings, sidecars, and health checks that agents or Docker would reject. */
import { type Duration, SizeRoundingBehavior, Token } from 'aws-cdk-lib';
import { type Container, programOf } from '../container.ts';
import type { CommandHealthCheck, HealthCheck, Sidecar } from '../workload-options.ts';

/** The limit of the parser of the spec. An ECS task also has at most ten containers. */
const MAX_SIDECARS = 9;
const ULIMITS = 'core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack'.split(
  ' ',
);

export const NAME = /^[a-zA-Z0-9][a-zA-Z0-9-]{0,62}$/;
export const isPort = (port: number): boolean => Number.isInteger(port) && port >= 1 && port <= 65_535;
export const isPath = (text: string): boolean => Token.isUnresolved(text) || /^\/\S*$/.test(text);
const isDirectory = (text: string): boolean => Token.isUnresolved(text) || /^\/[^:]*$/.test(text);
export const seconds = (time: Duration): number => time.toSeconds({ integral: false });

/** Docker rejects a lower limit. */
const MIN_MEMORY_MIB = 6;

export function* settingProblems(container: Container): Generator<string> {
  const { user, workingDirectory, memoryLimit, ulimits = [], tmpfs = [] } = container;
  const limitMiB =
    memoryLimit?.isUnresolved() === false ? memoryLimit.toMebibytes({ rounding: SizeRoundingBehavior.FLOOR }) : null;
  if (limitMiB !== null && limitMiB < MIN_MEMORY_MIB) {
    yield `memoryLimit is ${limitMiB} MiB. Use at least ${MIN_MEMORY_MIB} MiB, such as Size.mebibytes(512).`;
  }
  if (user !== undefined && !/^[^\s:]+(:[^\s:]+)?$/.test(user)) {
    yield `user is "${user}". Use the form user, user:group, uid, or uid:gid.`;
  }
  if (workingDirectory !== undefined && !isDirectory(workingDirectory)) {
    yield `workingDirectory is ${workingDirectory}. Use an absolute path without a colon.`;
  }
  for (const { name, softLimit, hardLimit } of ulimits) {
    if (!ULIMITS.includes(name)) yield `ulimits has the unknown limit ${name}. Use an ecs.UlimitName.`;
    const [soft = 0, hard = 0] = [softLimit, hardLimit].map((limit) =>
      limit === -1 ? Number.MAX_SAFE_INTEGER : limit,
    );
    if (!Number.isSafeInteger(soft) || !Number.isSafeInteger(hard) || soft < 0 || soft > hard) {
      yield `The ulimit ${name} has the soft limit ${softLimit} and the hard limit ${hardLimit}. Use whole numbers, or -1 for unlimited, and a soft limit of at most the hard limit.`;
    }
  }
  for (const { containerPath, size } of tmpfs) {
    if (!isDirectory(containerPath) || !Number.isInteger(size) || size < 1) {
      yield `tmpfs has the path ${containerPath} with the size ${size}. Use an absolute path without a colon, and a whole number of MiB.`;
    }
  }
}

export function* sidecarListProblems(sidecars: readonly Sidecar[]): Generator<string> {
  if (sidecars.length > MAX_SIDECARS) yield `It has ${sidecars.length} sidecars. Use at most ${MAX_SIDECARS}.`;
  const names = sidecars.map(({ name }) => name);
  const repeated = names.find((name, i) => names.indexOf(name) !== i);
  if (repeated !== undefined) yield `Two sidecars have the name ${repeated}. Give each sidecar a different name.`;
}

export function* sidecarProblems({ healthCheck }: Sidecar): Generator<string> {
  if (healthCheck?.path !== undefined && healthCheck.port === undefined) {
    yield 'healthCheck has a path, but no port. Set healthCheck.port to the port of the sidecar.';
  }
}

/** A slower check detects a failed workload later than AWS interrupts a node. */
const SLOWEST_S = 60;

export function* healthProblems(check: HealthCheck | CommandHealthCheck): Generator<string> {
  const { path, port, command, healthyAfter = 2, unhealthyAfter = 3 } = check;
  if (path === undefined && command === undefined)
    yield 'healthCheck has neither a path nor a command. Set one of them.';
  if (path !== undefined && !isPath(path)) yield `healthCheck.path is ${path}. Start the path with /.`;
  if (port !== undefined && !isPort(port)) yield `healthCheck.port is ${port}. Use a whole number from 1 to 65535.`;
  if (port !== undefined && path === undefined && command !== undefined) {
    yield 'healthCheck.port has no effect on a command. Set healthCheck.path for the load balancer, or remove the port.';
  }
  if (command !== undefined && programOf(command).length === 0) {
    yield "healthCheck.command names no program. Use for example ['CMD-SHELL', 'test -f /tmp/ready'].";
  }
  for (const [name, count] of Object.entries({ healthyAfter, unhealthyAfter })) {
    if (!Number.isInteger(count) || count < 1 || count > 10) {
      yield `healthCheck.${name} is ${count}. Use a whole number from 1 to 10.`;
    }
  }
  const intervalS = check.interval === undefined ? 5 : seconds(check.interval);
  if (intervalS * unhealthyAfter > SLOWEST_S) {
    yield `The health check needs ${intervalS * unhealthyAfter} s to detect a failure, which is too slow for interruptions. Set interval x unhealthyAfter to at most ${SLOWEST_S} s.`;
  }
  const timeoutS = check.timeout === undefined ? 2 : seconds(check.timeout);
  if (intervalS < 0.1 || timeoutS < 0.05) {
    yield 'The health check is too fast. Use an interval of at least 100 ms, and a timeout of at least 50 ms.';
  } else if (timeoutS > intervalS) {
    yield 'healthCheck.timeout is longer than its interval. Use a shorter timeout.';
  }
}
