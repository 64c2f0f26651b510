export interface Sabotage {
  readonly name: string;
  /** The page in docs/, and what it promises. */
  readonly breaks: `${string}.md: ${string}`;
  readonly file: string;
  /** Occurs once in the file. Neither text may contain a type, because the loader sees the file without its types. */
  readonly from: string;
  readonly to: string;
  /** The seeds whose stories match are played first. This only saves time. */
  readonly hint?: RegExp;
}
