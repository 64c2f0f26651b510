/** Reads facts about processes on macOS, which has no /proc. The local cluster and rehearsals run the agent there. */
import { spawnSync } from 'node:child_process';

/** Only sysctl(3) tells which signals a process catches, and Node.js cannot call it. The name is kern.proc.pid.PID. */
const PRINT_RECORDS = `import ctypes as c, sys
for pid in sys.argv[1:]:
    record, size = c.create_string_buffer(4096), c.c_size_t(4096)
    if c.CDLL(None).sysctl((c.c_int * 4)(1, 14, 1, int(pid)), 4, record, c.byref(size), None, c.c_size_t(0)) == 0:
        print(record.raw[: size.value].hex())`;

/** These are the size of `kinfo_proc`, and the offsets of `p_pid` and `p_sigcatch` in it (sys/sysctl.h, sys/proc.h). */
const RECORD = { bytes: 648, pid: 40, caught: 236 } as const;

/** Returns a mask for each process, whose lowest bit stands for signal 1. Without Python, it returns none. */
export function caughtSignals(pids: readonly number[]): ReadonlyMap<number, number> {
  if (process.platform !== 'darwin') return new Map();
  const records = outputOf('python3', '-ISc', PRINT_RECORDS, ...pids.map(String))
    .split('\n')
    .map((line) => Buffer.from(line, 'hex'))
    .filter(({ length }) => length === RECORD.bytes);
  return new Map(records.map((record) => [record.readInt32LE(RECORD.pid), record.readUInt32LE(RECORD.caught)]));
}

/** Returns when a process started, in ms since 1970, or null if it does not exist. */
export const startTimeFromPs = (pid: number): number | null =>
  Date.parse(`${outputOf('ps', '-o', 'lstart=', '-p', String(pid)).trim()} UTC`) || null;

function outputOf(program: string, ...words: readonly string[]): string {
  const env = { ...process.env, LC_ALL: 'C', TZ: 'UTC' };
  return spawnSync(program, words, { encoding: 'utf8', env, timeout: 5_000 }).stdout ?? '';
}
