/** Finds mistakes in `scaling` and in the limits of `capacity`. */
import { Token } from 'aws-cdk-lib';
import type { Capacity, CapacityOptions } from '../capacity.ts';
import { dayOf, minuteOf, type Scaling } from '../scaling.ts';
import type { Workload } from '../workload.ts';

export function* scalingProblems(
  options: CapacityOptions,
  capacity: Capacity,
  targets: readonly Scaling[],
  workloads: readonly Workload[],
): Generator<string> {
  const { min, max, desired, schedule, overprovision } = capacity;
  if (targets.length === 0) {
    const lonely = (['min', 'max', 'overprovision', 'schedule'] as const).find((name) => options[name] !== undefined);
    if (lonely !== undefined)
      yield `capacity.${lonely} has no effect without a target. Set scaling, for example to Scaling.cpu(60).`;
    return;
  }
  if (options.min === undefined || options.max === undefined) {
    yield 'scaling requires limits. Set capacity.min and capacity.max.';
    return;
  }
  if (!Number.isInteger(min) || !Number.isInteger(max) || min < 0 || max > 10_000) {
    yield `capacity.min is ${min} and capacity.max is ${max}. Use whole numbers from 0 to 10000.`;
  } else if (min > max) yield `capacity.min is ${min}, but capacity.max is ${max}. Use a minimum of at most ${max}.`;
  else if (desired < min || desired > max) {
    yield `capacity.desired is ${desired}, but it is the first number of nodes. Use ${min} to ${max}, or remove it.`;
  }
  if (!Number.isInteger(overprovision) || overprovision < 0) {
    yield `capacity.overprovision is ${overprovision}. Use a whole number of at least 0.`;
  }
  for (const target of targets) yield* targetProblems(target, capacity, workloads);
  const names = targets.map(({ _name }) => _name);
  const repeated = names.find((name, i) => names.indexOf(name) !== i);
  if (repeated !== undefined) yield `Two targets use Scaling.${repeated}. Remove one of them.`;
  if (min === 0 && !schedule.some((one) => one.min > 0)) yield* zeroProblems(names, workloads);
  for (const { start, end, days, timeZone, min: least } of schedule) {
    if (!(minuteOf(start) < minuteOf(end)))
      yield `capacity.schedule has the time ${start} to ${end}. Use times such as 07:45 and 18:00, with the end after the start. Hours over midnight need two entries, of which the first ends at 24:00.`;
    const unknown = days?.find((day) => dayOf(day) < 0);
    if (unknown !== undefined) yield `capacity.schedule has the day ${unknown}. Use MON, TUE, WED, THU, FRI, SAT, SUN.`;
    if (timeZone !== undefined && !isTimeZone(timeZone))
      yield `capacity.schedule has the time zone ${timeZone}. Use a name of the IANA database, such as Europe/Berlin or America/New_York.`;
    if (!Number.isInteger(least) || least < 0 || least > max)
      yield `capacity.schedule has a minimum of ${least}, but capacity.max is ${max}. Use a whole number from 0 to ${max}.`;
  }
}

/** Newer versions of Node.js also accept offsets such as +01:00, but a node may run an older one. */
function isTimeZone(timeZone: string): boolean {
  if (Token.isUnresolved(timeZone)) return true;
  try {
    new Intl.DateTimeFormat('en-US', { timeZone });
    return /^[A-Za-z]/.test(timeZone);
  } catch {
    return false;
  }
}

function* targetProblems(
  { _metric: metric, _perNode: perNode, _name: name }: Scaling,
  { gpu }: Capacity,
  workloads: readonly Workload[],
): Generator<string> {
  const isPercent = metric === 'cpu' || metric === 'gpu';
  const isValid = perNode === undefined ? metric === 'tasks' : perNode > 0 && !(isPercent && perNode > 100);
  if (!isValid) {
    yield `The target of Scaling.${name} is ${perNode}. Use ${isPercent ? 'a percentage above 0 and up to 100' : 'a number above 0'}.`;
  }
  const serving = workloads.filter(({ port }) => port !== undefined);
  const needs = `Scaling.${name} has no data:`;
  if (metric === 'requests' && !serving.some((workload) => workload._options.inFlightPath !== undefined)) {
    yield `${needs} no workload reports its requests. Set inFlightPath of the workload, or use Scaling.concurrency.`;
  }
  if (metric === 'concurrency' && serving.length === 0)
    yield `${needs} no workload has a port. Set port, or use another target.`;
  if (metric === 'gpu' && !gpu)
    yield `${needs} the instance types have no GPU. Use Scaling.cpu, or other instance types.`;
  if (metric === 'tasks' && !workloads.some((workload) => workload._tasks !== undefined))
    yield `${needs} no workload runs tasks. Use Workload.tasks, or another target.`;
}

function* zeroProblems(names: readonly string[], workloads: readonly Workload[]): Generator<string> {
  const serving = workloads.find(({ port }) => port !== undefined);
  if (serving !== undefined) {
    yield `capacity.min is 0, but the workload ${serving.name} serves requests, which fail without a node. Use at least 1, or set capacity.schedule for the hours in which it runs.`;
  } else if (!names.includes('queue') && !names.includes('sqs')) {
    yield 'capacity.min is 0, but only tasks, SQS messages, and a schedule can start a cluster without nodes. Use Scaling.queue, Scaling.sqs, capacity.schedule, or a minimum of 1.';
  }
}
