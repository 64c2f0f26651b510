import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { workText } from '../../src/tasks/reports/work-text.ts';

it('shows a command in one line, from which a shell reads the same words', () => {
  const command = ['sh', 'echo "$LR" `id` *', "it's", '', 'a\n\t\'$b\' \\"c" \\n'];
  const text = workText({ kind: 'process', command });
  expect(text).not.toContain('\n');
  expect(execFileSync('bash', ['-c', `printf '%s|' ${text}`], { encoding: 'utf8' })).toBe(`${command.join('|')}|`);
});
