/** Lays out text for a terminal, in which a character such as 漢 takes two columns. */
import stringWidth from 'fast-string-width';

/** The package string-width would add 40 ms to the start of each command. A control character is shown as a sign. */
export const textWidth = (text: string): number => stringWidth(text, { controlWidth: 1, tabWidth: 1 });

/** Returns the spaces that fill a text up to this width. */
export const padding = (text: string, width: number): string => ' '.repeat(Math.max(0, width - textWidth(text)));

/** Aligns the columns of a table. The first row is the header. */
export function columns(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, i) => Math.max(...rows.map((row) => textWidth(row[i] ?? ''))));
  return rows
    .map((row) =>
      row
        .map((cell, i) => (i === row.length - 1 ? cell : cell + padding(cell, widths[i] ?? 0)))
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

/**
 * Wraps text at `width` columns. The first line starts with `head`, and the others are indented by its width. A number
 * stays on the same line as its unit `s`, and a flag with its value `.`. A command on a line of its own stays as it is.
 * The package wrap-ansi would silently change a user's text: it composes the accents in a path, and expands tabs.
 */
export function wrap(text: string, width: number, head = ''): string[] {
  const indent = ' '.repeat(textWidth(head));
  const command = /\n( {2}(?:synkti|npx|aws) .*)(?:\n(?=\S))?/.exec(text);
  if (command !== null) {
    const [before, after] = [text.slice(0, command.index), text.slice(command.index + command[0].length)];
    const wrapped = (part: string, start: string): string[] => (part.trim() === '' ? [] : wrap(part, width, start));
    return [...wrapped(before, head), command[1] ?? '', ...wrapped(after, indent)];
  }
  const lines: string[] = [];
  let line = head;
  let empty = true;
  for (const word of text.split(/(?<!\d(?= s\b)) (?!\.(?![\w/]))/)) {
    if (!empty && textWidth(line) + 1 + textWidth(word) > width) {
      lines.push(line);
      line = indent + word;
    } else line += empty ? word : ` ${word}`;
    empty = false;
  }
  return [...lines, line];
}
