/** A difference between a rehearsal and AWS. Its kind decides where the report shows it. */
export interface Difference {
  readonly text: string;
  /**
   * - routine: nearly every rehearsal has it, or other lines of the report name it.
   * - bake-time: it matters only if the rehearsal deploys another version of the app.
   * - python-version: tasks run on another version of Python than on real nodes.
   * - python-packages: tasks find packages that real nodes may lack.
   */
  readonly kind?: 'routine' | 'bake-time' | 'python-version' | 'python-packages';
}

export const routine = (text: string): Difference => ({ text, kind: 'routine' });
