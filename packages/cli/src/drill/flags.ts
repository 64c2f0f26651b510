import type { ActionFlags } from '../actions/run-action.ts';

export interface DrillFlags extends ActionFlags {
  readonly nodes?: string;
  readonly node?: readonly string[];
  readonly zone?: string;
  readonly role?: string;
  readonly alarm?: readonly string[];
  readonly url?: string;
  readonly header?: readonly string[];
  readonly rate?: string;
  readonly output: string;
  readonly local?: boolean;
}
