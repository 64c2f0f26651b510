/** Says if the nodes of a model can get different context lengths. Making them equal would shorten some, so users decide. */
import type { Capacity } from '../capacity.ts';
import { lastFlag, splitsOverGpus } from '../vllm.ts';
import type { Workload } from '../workload.ts';
import type { Finding } from './finding.ts';
import { gpuCount, gpuMemoryMiB } from './gpu-memory.ts';

/** With `--max-model-len=auto`, each node takes the longest context that fits into its own GPUs. */
export function* contextProblems(workload: Workload, { types }: Capacity): Generator<Finding> {
  const container = workload._container;
  if (!workload._isVllm || workload.gpus === 0) return;
  if (!/^(auto|-1)$/i.test(lastFlag(container?.args, 'max-model-len') ?? '')) return;
  // A type of an unknown family can have any memory, and so counts as a size of its own.
  const sizes = types.map(String).map((type) => {
    const [memory, count = 1] = [gpuMemoryMiB(type), gpuCount(type)];
    return memory === undefined ? type : memory / (splitsOverGpus(container) ? 1 : count);
  });
  if (new Set(sizes).size === 1) return;
  yield [
    'synkti:contextLength',
    `The instance types ${types.length === 0 ? 'can ' : ''}differ in GPU memory, and vLLM takes the longest context that fits a node. So a long request may fit only some nodes. To make the nodes equal, add --max-model-len=N to args, with a length that fits the smallest type. If the nodes differ, synkti status shows that length.`,
  ];
}
