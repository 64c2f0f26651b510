import { availableParallelism } from 'node:os';
import { basename, dirname, resolve } from 'node:path';
import { readText } from '@synkti/client/terminal';
import { durationMs } from '@synkti/core/text/values';
import { DEFAULTS, parseTrace, SimInputError, type SimulateOptions, type Trace } from '@synkti/simulator';
import { flagOf, type NamedLoad, NUMBER_OPTIONS } from '@synkti/simulator/report';
import { loadFrom, NO_PART, NUMBERS } from '@synkti/user-files';
import type { Command } from 'commander';
import { writeNotes } from '../notes.ts';
import { writeError } from '../terminal.ts';

const CHOICES = {
  workload: ['tasks', 'job', 'service', 'scaling'],
  market: ['ou', 'constant'],
  billing: ['lifetime', 'per-task'],
  traceCapacity: ['scaled', 'recorded'],
} as const;

export function addSimulationFlags(command: Command): void {
  command.option('--workload <kind>', `${CHOICES.workload.join(', ')} (default: ${DEFAULTS.workload}).`);
  command.option('--policies <list>', 'Policies, separated by commas; for tasks, also with -naive, -least, -optimal.');
  command.option('--policy <file>', 'File that exports your own policy.');
  command.option('--baseline <policy>', 'Policy to compare with (default: ondemand if listed, or the first).');
  command.option('--load <load>', 'Scale a service with this load: daily, spike, or a CSV file.');
  for (const [key, { help, standard }] of NUMBER_OPTIONS) {
    command.option(`${flagOf(key)} <n>`, `${help} (default: ${standard}).`);
  }
  command.option('--market <kind>', `${CHOICES.market.join(', ')} (default: ${DEFAULTS.market}).`);
  command.option('--trace <files...>', 'Recorded capacity in the format of spot-traces, one file per zone.');
  command.option(
    '--trace-capacity <kind>',
    `${CHOICES.traceCapacity.join(', ')} (default: ${DEFAULTS.traceCapacity}).`,
  );
  command.option('--all-zones', 'Job: let one node move between all traces.');
  command.option('--billing <kind>', `${CHOICES.billing.join(', ')} (default: ${DEFAULTS.billing}).`);
  command.option('--model-size <billions>', 'Billions of model parameters; sets memory, state, and load time.');
  command.option('--context <tokens>', 'Context tokens per task (default: 8192).');
  command.option('--quantization <bits>', 'Bits per weight (default: 16).');
}

export type Flags = Readonly<Record<string, unknown>>;

/** Converts the flags to options. It checks only their form. */
export function optionsFrom(flags: Flags): Partial<SimulateOptions> {
  const out: Record<string, unknown> = {};
  for (const [key] of NUMBER_OPTIONS) {
    const flag = flagOf(key);
    const text = flags[camel(flag)];
    if (text !== undefined) out[key] = numberFrom(plain(key, text), flag);
  }
  for (const [key, choices] of Object.entries(CHOICES)) {
    const value = flags[key];
    if (value === undefined) continue;
    if (!(choices as readonly unknown[]).includes(value)) {
      throw new SimInputError(`--${dashed(key)} must be one of ${choices.join(', ')}, got ${String(value)}`);
    }
    out[key] = value;
  }
  if (typeof flags.policies === 'string') {
    out.policies = flags.policies
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== '');
    if ((out.policies as string[]).length === 0) {
      throw new SimInputError('--policies is empty. Name at least one policy.');
    }
  }
  if (out.maxZoneSpotPercent !== undefined && !(out.policies as string[] | undefined)?.includes('synkti-capped')) {
    writeNotes([{ text: '--max-zone-spot-percent affects only the policy synkti-capped. Add that to --policies.' }]);
  }
  if (typeof flags.policy === 'string') out.policyFile = flags.policy;
  if (typeof flags.baseline === 'string') out.baseline = flags.baseline;
  if (flags.allZones === true) out.allZones = true;
  if (typeof flags.load === 'string') {
    if ((out.workload ?? 'scaling') !== 'scaling') {
      throw new SimInputError(`--load needs --workload scaling, not ${String(out.workload)}`);
    }
    out.workload = 'scaling';
    out.load = ['daily', 'spike'].includes(flags.load) ? flags.load : readLoad(flags.load);
  }
  const workload = (out.workload ?? DEFAULTS.workload) as SimulateOptions['workload'];
  for (const [key, { workloads }] of NUMBER_OPTIONS) {
    if (out[key] === undefined || workloads === undefined || workloads.includes(workload)) continue;
    throw new SimInputError(`${flagOf(key)} needs --workload ${workloads.join(' or ')}, not ${workload}`);
  }
  if (Array.isArray(flags.trace)) out.traces = readTraces(flags.trace.map(String));
  if (flags.modelSize !== undefined) {
    out.model = modelFrom(flags.modelSize, flags.context ?? 8192, flags.quantization ?? 16);
  } else if (flags.context !== undefined || flags.quantization !== undefined) {
    throw new SimInputError('--context and --quantization need --model-size.');
  }
  return out as Partial<SimulateOptions>;
}

/** Names traces by file, or by folder and file if two files have the same name. */
function readTraces(paths: readonly string[]): Trace[] {
  const names = paths.map((path) => basename(path, '.json'));
  return paths.map((path, i) => {
    const name = names[i] as string;
    const isDouble = names.indexOf(name) !== names.lastIndexOf(name);
    const trace = parseTrace(path, readText(path, '--trace', NO_PART));
    return { ...trace, name: isDouble ? `${basename(dirname(resolve(path)))}/${name}` : name };
  });
}

const readLoad = (path: string): NamedLoad => ({
  name: basename(path),
  rates: loadFrom(readText(path, '--load', NUMBERS), path, (text) => writeError(`${text}\n`)),
});

function modelFrom(size: unknown, context: unknown, bits: unknown): SimulateOptions['model'] {
  const inside = (value: unknown, flag: string, least: number, most: number): number => {
    const n = numberFrom(value, flag);
    if (n < least || n > most) throw new SimInputError(`${flag} must be a number from ${least} to ${most}, got ${n}`);
    return n;
  };
  return {
    billions: inside(size, '--model-size', 0.01, 10_000),
    contextTokens: inside(context, '--context', 1, 10_000_000),
    bits: inside(bits, '--quantization', 1, 64),
  };
}

export function jobsFrom(flags: Flags): number {
  if (flags.jobs === undefined) return availableParallelism();
  const jobs = numberFrom(flags.jobs, '--jobs');
  if (Number.isInteger(jobs) && jobs >= 1 && jobs <= 256) return jobs;
  throw new SimInputError(`--jobs must be a whole number from 1 to 256, got ${jobs}`);
}

const SHARES = /Share$|^(preemptionRate|utilization|volatility|hazardVolatility)$/;

/** Removes the unit of `120s`, `2h`, or `5%`. Returns other values unchanged. */
function plain(key: string, value: unknown): unknown {
  const text = String(value);
  const unitMs = key.endsWith('Seconds') ? 1_000 : /Hours$|^duration$/.test(key) ? 3_600_000 : null;
  const ms = unitMs !== null && /[a-z]$/.test(text) ? durationMs(text) : null;
  if (ms !== null) return ms / (unitMs ?? 1);
  return SHARES.test(key) && /\d%$/.test(text) ? Number(text.slice(0, -1)) / 100 : value;
}

function numberFrom(value: unknown, flag: string): number {
  const n = typeof value === 'number' ? value : Number(String(value).trim() === '' ? Number.NaN : value);
  if (Number.isFinite(n)) return n;
  throw new SimInputError(`${flag} must be a number, got ${String(value)}`);
}

const camel = (flag: string): string => flag.slice(2).replace(/-(.)/g, (_, c: string) => c.toUpperCase());
const dashed = (key: string): string => key.replace(/[A-Z]/g, (c) => `-${c.toLowerCase()}`);
