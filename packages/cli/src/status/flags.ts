import type { ClusterFlags } from '../flags.ts';

export interface StatusFlags extends ClusterFlags {
  readonly watch?: boolean;
  readonly interval: string;
  readonly all?: boolean;
}
