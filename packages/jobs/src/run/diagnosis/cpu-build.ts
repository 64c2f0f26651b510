/** Finds a task with GPUs whose lock file has a build of PyTorch that cannot use them. */
import type { PreflightCheck } from './rule.ts';

/**
 * Refuses a task with GPUs if its lock file has only CPU builds of PyTorch. PyTorch names its builds in the local
 * part of the version, as in `2.9.0+cpu` and `2.9.0+cu128`. A lock of its CPU index also has a plain version, for
 * macOS. A lock with other builds too chooses by extras or markers, so it passes.
 */
export const checkLockedCpuBuild: PreflightCheck = ({ task, draft: { packages } }) => {
  const builds = packages.lock?.versions.get('torch')?.filter((version) => version.includes('+')) ?? [];
  const hasGpu = (task.work.gpus ?? 0) !== 0 || task.gpuMemoryMiB > 0;
  if (!hasGpu || builds.length === 0 || !builds.every((version) => /\+cpu\b/.test(version))) return null;
  return {
    text: `${packages.lock?.name} has torch ${builds[0]}, which cannot use the task's GPU.`,
    fix: "Take torch from PyPI or from one of PyTorch's CUDA indexes, and update the lock file.",
    refusal: { without: 'cuda', isNoInput: true },
  };
};
