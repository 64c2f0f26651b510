/** The language model that tasks use. Without one, the state grows with the length of a task, as in the prototype. */
export interface ModelOptions {
  /** Parameters, in billions. */
  readonly billions: number;
  /** Bits per weight. */
  readonly bits: number;
  /** Context tokens per task. */
  readonly contextTokens: number;
}

export interface ModelFacts {
  readonly weightsMiB: number;
  readonly loadMs: number;
}

/** Weights come from a local disk or an image cache. */
const LOAD_MIB_PER_S = 1000;
const LOAD_BASE_MS = 60_000;

/**
 * Size of the KV cache per token, in KiB: 2 (key and value) x layers x width x 2 bytes. Layers and widths come from the published
 * configurations of Llama 2 (7B: 32 x 4096, 13B: 40 x 5120, 70B: 80 x 1024 with grouped queries). Other sizes use the next larger one.
 */
export function kvKiBPerToken(billions: number): number {
  if (billions <= 7) return (2 * 32 * 4096 * 2) / 1024;
  if (billions <= 13) return (2 * 40 * 5120 * 2) / 1024;
  return (2 * 80 * 1024 * 2) / 1024;
}

export function modelFacts(options: { model: ModelOptions | null; modelLoadSeconds: number }): ModelFacts {
  const { model, modelLoadSeconds } = options;
  if (model === null) return { weightsMiB: 0, loadMs: modelLoadSeconds * 1000 };
  const weightsMiB = (model.billions * 1e9 * model.bits) / 8 / 2 ** 20;
  return { weightsMiB, loadMs: Math.round(LOAD_BASE_MS + (weightsMiB / LOAD_MIB_PER_S) * 1000) };
}
