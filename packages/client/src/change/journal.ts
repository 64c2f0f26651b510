/** Reads the agent's log from the journal of a running node, through SSM. */
import { gunzipSync } from 'node:zlib';

/** SSM returns at most 24,000 characters. */
const MAX_CHARACTERS = 23_000;
/** Limits the memory for the output of a compromised node. */
const MAX_TEXT = 64 * 1_024 * 1_024;

/**
 * Builds the shell command for the node. It compresses the lines. If they still exceed the limit of SSM, it omits the
 * oldest ones.
 */
export function journalLine(
  cursor: string | null,
  { lines }: { readonly lines: number },
  cutoff: number | null,
): string {
  const from = cursor === null ? '' : ` --after-cursor '${cursor.replaceAll("'", '')}'`;
  const since = cutoff === null ? '' : ` --since @${Math.floor(cutoff / 1_000)}`;
  const most = cursor === null ? ` -n ${lines}` : '';
  // Not a pipe, because its exit code would be that of tail.
  const journal = `journalctl -u synkti.service --no-pager -o cat --show-cursor${from}${since}${most}`;
  return [
    `out=$(${journal}) || exit $?`,
    `lines=$(printf '%s\\n' "$out" | wc -l)`,
    `text=$(printf '%s\\n' "$out" | gzip | base64)`,
    `while [ \${#text} -gt ${MAX_CHARACTERS} ]; do`,
    '  lines=$((lines * 3 / 4))',
    `  text=$({ echo '(truncated)'; printf '%s\\n' "$out" | tail -n "$lines"; } | gzip | base64)`,
    'done',
    'echo "$text"',
  ].join('\n');
}

/** A failed command, or a compromised node, returns other text. */
function decompressed(output: string): string {
  try {
    return gunzipSync(Buffer.from(output, 'base64'), { maxOutputLength: MAX_TEXT }).toString('utf8');
  } catch {
    return output;
  }
}

/** Splits the output of {@link journalLine} into lines and the final cursor. */
export function readJournal(output: string): { readonly lines: readonly string[]; readonly cursor: string | null } {
  const lines = decompressed(output)
    .split('\n')
    .filter((line) => line !== '' && line !== '-- No entries --');
  const last = /^-- cursor: (.+)$/.exec(lines.at(-1) ?? '');
  return { lines: last === null ? lines : lines.slice(0, -1), cursor: last?.[1] ?? null };
}
