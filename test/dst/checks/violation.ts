export type CheckName = 'Safety' | 'Progress' | 'No waste' | 'No harm' | 'Redundancy' | 'No silence' | 'Expectation';

export class Violation extends Error {
  override readonly name = 'Violation';
  /** The message without its numbers and names, so that failures of one kind compare equal. */
  readonly kind: string;

  constructor(check: CheckName, problem: string) {
    super(`${check}: ${problem}`);
    this.kind = this.message
      .replace(/ \(.*/s, '')
      .replace(/\S*\d\S*/g, '#')
      .replace(/#( and #| #)+/g, '#');
  }
}
