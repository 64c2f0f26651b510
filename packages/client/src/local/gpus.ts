/**
 * Finds the GPUs that CUDA_VISIBLE_DEVICES selects, which `nvidia-smi` ignores. By the CUDA Programming Guide, an entry is
 * an index, the start of a UUID, or a MIG instance, and an invalid entry ends the list.
 */
import { spawnSync } from 'node:child_process';

interface Gpu {
  /** The index in `nvidia-smi`. It is null if only CUDA knows which device an entry means. */
  readonly index: number | null;
  readonly memoryMiB: number;
}

function query(fields: string): string {
  const args = [`--query-gpu=${fields}`, '--format=csv,noheader,nounits'];
  const { stdout, status } = spawnSync('nvidia-smi', args, { encoding: 'utf8', timeout: 30_000 });
  return status === 0 ? stdout : '';
}

export function visibleGpus(env: NodeJS.ProcessEnv, listing = query('memory.total,uuid,name')): Gpu[] {
  const all = (listing.match(/.+/g) ?? []).map((line, index) => {
    const [memory, uuid = '', ...name] = line.split(', ');
    return { index, memoryMiB: Number.isFinite(Number(memory)) ? Number(memory) : 0, uuid, model: name.join() };
  });
  if (env.CUDA_VISIBLE_DEVICES === undefined || all.length === 0) return all;
  // By default, CUDA counts from the fastest GPU. Among equal ones, it follows the bus, as `nvidia-smi` does.
  const hasSameOrder = env.CUDA_DEVICE_ORDER === 'PCI_BUS_ID' || new Set(all.map(({ model }) => model)).size === 1;
  const unknown = { index: null, memoryMiB: Math.max(...all.map(({ memoryMiB }) => memoryMiB)) };
  const found: Gpu[] = [];
  for (const entry of new Set(env.CUDA_VISIBLE_DEVICES.split(',').map((one) => one.trim()))) {
    if (entry.startsWith('MIG-')) return [unknown];
    const isIndex = /^\d+$/.test(entry);
    const [gpu, another] = all.filter(({ index, uuid }) =>
      isIndex ? index === Number(entry) : entry.startsWith('GPU-') && uuid.startsWith(entry),
    );
    if (gpu === undefined || another !== undefined) break;
    found.push(isIndex && !hasSameOrder ? unknown : gpu);
  }
  return found;
}
