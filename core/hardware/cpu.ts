/**
 * Decides which nodes can continue a suspended task. A program selects its code by the instructions of the CPU when it
 * starts, so it can continue only on a CPU with the same ones.
 */
import { hash32 } from '../rng.ts';

/**
 * The flags of x86 that stand for instructions or registers. The others differ between the sizes of one instance family,
 * or between kernels. CRIU compares the CPUs again, so a flag that is missing here costs a restore but no wrong result.
 */
const INSTRUCTION_FLAG =
  /^(s?sse|avx|amx|fma|bmi|xsave|sha|movdir|clflush)|^(pni|f16c|adx|v?aes|v?pclmulqdq|gfni|popcnt|abm|movbe|rdrand|rdseed|rdpid|rdtscp|erms|fsrm|fsgsbase|clwb|cx16|pku|ospke|serialize|rtm|hle|mpx)$/;

/**
 * Returns a short text that is equal for CPUs with the same instructions.
 * @param cpuinfo the content of /proc/cpuinfo
 */
export function cpuFingerprint(cpuinfo: string): string {
  const lineOf = (name: string): string => new RegExp(`^${name}\\s*: (.*)$`, 'm').exec(cpuinfo)?.[1]?.trim() ?? '';
  const flags = lineOf('flags')
    .split(' ')
    .filter((flag) => INSTRUCTION_FLAG.test(flag));
  // Arm has the last two lines. The length of its vector registers depends on the part.
  return hash32(JSON.stringify([lineOf('vendor_id'), flags.sort(), lineOf('Features'), lineOf('CPU part')])).toString(
    36,
  );
}

/**
 * Returns a name that instance types with the same generation of CPU share: `7i` for m7i.large, c7i-flex.large, and
 * r7i.xlarge. Outside the families C, M, and R, the number does not name the CPU, so each family stands alone.
 */
export function cpuGeneration(instanceType: string): string {
  const [family = ''] = instanceType.split('.');
  return /^[cmr](\d+[agi]?)/.exec(family)?.[1] ?? family;
}

/** The families with a processor of Intel from before Ice Lake. No new one will join them. */
const WITHOUT_SHA =
  /^([cmr][1-4]|[cmr]5[bdnz]*|t[1-3]|d[23](en)?|h1|i[23](en)?|x1e?|x2iezn|z1d|g[23]s?|g4dn|p[234](d[en]?)?|dl1|dl2q|inf1|f1|vt1|u-\w+)\./;

/** Without these instructions, SHA-256 takes about five times as long. The processors of AMD and Graviton have them. */
export const hasShaInstructions = (instanceType: string): boolean => !WITHOUT_SHA.test(instanceType);
