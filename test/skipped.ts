/** Lists the skipped tests with their reasons after Vitest's own summary. */

import { isFound, PROGRAM_TAGS } from '@synkti/testing/programs';
import type { Reporter, TestModule } from 'vitest/node';

export class SkippedReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const lines = skippedTests(modules);
    if (lines.length > 0) process.stdout.write(`Skipped tests:\n${lines.join('\n')}\n\n`);
  }
}

/** Tests without a reason run only in `test:long`, or were left out by a filter on the command line. */
function skippedTests(modules: readonly TestModule[]): string[] {
  const byReason = new Map<string, string[]>();
  for (const module of modules) {
    for (const test of module.children.allTests('skipped')) {
      const { note } = test.result() as { readonly note?: string };
      const reason = note ?? PROGRAM_TAGS.find(({ name }) => test.tags.includes(name) && !isFound(name))?.description;
      if (reason !== undefined) byReason.set(reason, [...(byReason.get(reason) ?? []), test.fullName]);
    }
  }
  return [...byReason].flatMap(([reason, names]) => [`  ${reason}`, ...names.map((name) => `    - ${name}`)]);
}
