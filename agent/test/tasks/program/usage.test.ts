import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { ProcessStat } from '../../../drivers/process-group.ts';
import { meterUsage, sampleIntervalMs } from '../../../tasks/program/usage.ts';
import { eventually } from '../../wait.ts';

interface Fake extends Partial<ProcessStat> {
  readonly ownMiB?: number;
  readonly fileMiB?: number;
  readonly peakMiB?: number;
}

/** Returns a function that samples the tree of process 10 on a machine with the given processes. */
function machine(limitMiB?: number) {
  let all: Record<number, Fake> = { 10: {} };
  const stat = (pid: number): ProcessStat | null =>
    all[pid] === undefined ? null : { state: 'S', parent: 1, group: pid, startedTicks: 5, cpuTicks: 0, ...all[pid] };
  const status = (pid: number): string => {
    const { ownMiB = 0, fileMiB = 0, peakMiB = 0 } = all[pid] ?? {};
    return `VmHWM:\t${peakMiB * 1024} kB\nRssAnon:\t${ownMiB * 1024} kB\nRssFile:\t${fileMiB * 1024} kB\n`;
  };
  const table = () => new Map(Object.keys(all).map((pid) => [Number(pid), stat(Number(pid)) as ProcessStat]));
  const meter = meterUsage(10, limitMiB, { table, stat, status });
  return (processes: Record<number, Fake>) => {
    all = processes;
    return meter();
  };
}

describe('the usage of a task', () => {
  it('sums its group and its descendants, counts libraries once, and ignores other processes', () => {
    const one = { ownMiB: 100, fileMiB: 30, cpuTicks: 100 };
    const processes = { 10: one, 11: { ...one, parent: 10 }, 12: { ...one, parent: 11 }, 13: { ...one, group: 10 } };
    expect(machine()({ ...processes, 20: one })).toEqual({ peakMemoryMiB: 430, cpuMs: 4_000 });
    expect(machine(256)(processes)?.peakMemoryMiB).toBe(256);
  });

  it('includes a peak between two samples, and stays after the last process has ended', () => {
    const sample = machine();
    sample({ 10: { ownMiB: 10, peakMiB: 500, cpuTicks: 7 } });
    expect(sample({})).toEqual({ peakMemoryMiB: 500, cpuMs: 70 });
  });

  it('counts a child once, whether its parent waits for it or it is an orphan', () => {
    const sample = machine();
    sample({ 10: {}, 11: { parent: 10, cpuTicks: 100 }, 12: { parent: 10, cpuTicks: 10 } });
    expect(sample({ 10: { cpuTicks: 150 }, 12: { cpuTicks: 20 } })?.cpuMs).toBe(1_700);
    expect(sample({ 10: { cpuTicks: 160 } })?.cpuMs).toBe(1_800);
  });

  it('goes on counting after Linux has dropped the time of a child, but not after a dip in one sample', () => {
    const cpuMsOf = (sample: ReturnType<typeof machine>, ticks: readonly number[]) =>
      ticks.map((cpuTicks) => sample({ 10: { cpuTicks } })?.cpuMs);
    const [dropped, dipped] = [machine(), machine()];
    for (const sample of [dropped, dipped]) sample({ 10: {}, 11: { parent: 10, cpuTicks: 1_000 } });
    expect(cpuMsOf(dropped, [0, 10, 20, 30])).toEqual([10_000, 10_000, 10_100, 10_200]);
    expect(cpuMsOf(dipped, [0, 1_010, 1_020])).toEqual([10_000, 10_100, 10_200]);
  });

  it('ignores another process that gets the ID of an ended one', () => {
    const sample = machine();
    sample({ 10: {}, 11: { parent: 10 } });
    expect(sample({ 10: {}, 11: { startedTicks: 9, ownMiB: 900, cpuTicks: 900 } })).toEqual({
      peakMemoryMiB: 0,
      cpuMs: 0,
    });
  });

  it('is unknown without a sample, and is sampled less often as the task gets older', () => {
    expect(machine()({})).toBeNull();
    expect([0, 20_000, 3_600_000].map(sampleIntervalMs)).toEqual([200, 1_000, 5_000]);
  });

  it.skipIf(!existsSync('/proc/self/stat'))('matches what a real program below a shell says about itself', async () => {
    const program = `const b = Buffer.alloc(200 * 1048576, 1); const ms = () => { const u = process.cpuUsage(); return (u.user + u.system) / 1000 };
      while (ms() < 400); console.log(JSON.stringify([ms(), process.memoryUsage().rss / 1048576])); process.stdin.resume().on('end', () => b.length)`;
    const child = spawn('sh', ['-c', '"$0" -e "$1"; true', process.execPath, program], { detached: true });
    try {
      const meter = meterUsage(child.pid ?? 0);
      const [cpuMs, rssMiB] = JSON.parse(String(await once(child.stdout, 'data'))) as [number, number];
      const usage = await eventually(meter, (found) => (found?.peakMemoryMiB ?? 0) >= 200);
      expect(Math.abs((usage?.peakMemoryMiB ?? 0) - rssMiB)).toBeLessThan(20);
      expect(Math.abs((usage?.cpuMs ?? 0) - cpuMs)).toBeLessThan(200);
    } finally {
      child.stdin.end();
      await once(child, 'exit');
    }
  });
});
