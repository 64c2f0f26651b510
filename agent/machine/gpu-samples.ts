/** Measures the node's GPUs. `nvidia-smi` is slow to start, so one process runs for as long as anything listens. */
import { type ChildProcess, spawn } from 'node:child_process';
import { SECOND_MS } from '@synkti/core/units';

/** One GPU at one moment. A figure is null if the driver does not report it, like the use of a partitioned GPU. */
export interface GpuSample {
  readonly index: number;
  /** The percentage of the driver's last sample period in which any kernel ran. */
  readonly percent: number | null;
  readonly memoryMiB: number | null;
  /** The driver's name, such as `NVIDIA L4`. */
  readonly model: string;
}

/** The name comes last, because it can contain a comma, which `nvidia-smi` does not quote. */
const QUERY = ['--query-gpu=index,utilization.gpu,memory.used,name', '--format=csv,noheader,nounits', '-l', '2'];
const LINE = /^\s*(\d{1,4}),([^,]*),([^,]*),(.*)$/;
const MAX_LINE = 200;
/** `nvidia-smi` exits when a GPU is reset. Without a pause, a missing driver would keep a processor busy. */
const RESTART_MS = 2 * SECOND_MS;

/** In place of a figure, the driver prints text such as `[N/A]`. As 0, it would make a busy GPU look idle. */
const figureIn = (text = ''): number | null => (/^\s*\d{1,7}\s*$/.test(text) ? Number(text) : null);

/** Returns null for any other line, such as a warning. */
export function parseGpuSample(line: string): GpuSample | null {
  const [, index, percent, memory, name = ''] = LINE.exec(line.trimEnd()) ?? [];
  if (index === undefined) return null;
  return { index: Number(index), percent: figureIn(percent), memoryMiB: figureIn(memory), model: name.trim() };
}

/** Gets each sample, and null when `nvidia-smi` has exited, so that earlier samples no longer describe the present. */
export type GpuListener = (sample: GpuSample | null) => void;

const listeners = new Set<GpuListener>();
let running: ChildProcess | null = null;
let restartTimer: NodeJS.Timeout | undefined;

/** Returns the function that ends the subscription. */
export function watchGpus(listener: GpuListener): () => void {
  listeners.add(listener);
  if (listeners.size === 1) {
    start();
    restartTimer = setInterval(() => running === null && start(), RESTART_MS).unref();
  }
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    clearInterval(restartTimer);
    running?.kill();
    running = null;
  };
}

function start(): void {
  const child = spawn('nvidia-smi', QUERY, { stdio: ['ignore', 'pipe', 'ignore'] });
  running = child;
  let unfinishedLine = '';
  // A node that has run out of file descriptors gets no pipe, and only the event `error`.
  child.stdout?.setEncoding('latin1').on('data', (text: string) => {
    const lines = (unfinishedLine + text).split('\n');
    unfinishedLine = (lines.pop() ?? '').slice(0, MAX_LINE);
    const samples = running === child ? lines.flatMap((line) => parseGpuSample(line) ?? []) : [];
    for (const sample of samples) for (const listener of listeners) listener(sample);
  });
  const onEnded = (): void => {
    if (running !== child) return;
    running = null;
    for (const listener of listeners) listener(null);
  };
  child.on('error', onEnded).on('close', onEnded);
}
