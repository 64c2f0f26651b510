/**
 * Numerical libraries start one thread for each vCPU of the machine. Several tasks on a node would then compete for all
 * of them, so a task with `cpus` gets variables that limit the threads to its own share.
 */

const OPENMP = 'OMP_NUM_THREADS';

/**
 * Each variable, with the others that its library reads. If the user has set one of those, a default for this variable
 * would override it: with OMP_NUM_THREADS=1 and eight processes, each would still start eight threads of OpenBLAS.
 */
const THREAD_VARIABLES: Readonly<Record<string, readonly string[]>> = {
  [OPENMP]: [],
  MKL_NUM_THREADS: [OPENMP],
  OPENBLAS_NUM_THREADS: [OPENMP, 'GOTO_NUM_THREADS'],
  BLIS_NUM_THREADS: [OPENMP],
  NUMEXPR_NUM_THREADS: [OPENMP, 'NUMEXPR_MAX_THREADS'],
  // NumExpr refuses more threads than this maximum, which is 64 by default.
  NUMEXPR_MAX_THREADS: [OPENMP, 'NUMEXPR_NUM_THREADS'],
  NUMBA_NUM_THREADS: [],
  RAYON_NUM_THREADS: [],
  POLARS_MAX_THREADS: [],
};

/** @param given the variables and secrets of the task and its workload, which the result never overrides */
export function threadVariables(cpus: number, given: Readonly<Record<string, string>>): Record<string, string> {
  const unset = Object.entries(THREAD_VARIABLES).filter(([name, others]) =>
    [name, ...others].every((one) => given[one] === undefined),
  );
  return Object.fromEntries(unset.map(([name]) => [name, String(cpus)]));
}
