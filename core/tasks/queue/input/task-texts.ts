/** Splits a task file into the JSON texts of its tasks. Each keeps its line number, so that errors can point to it. */

interface TaskText {
  /** The line on which the task starts, counted from 1. */
  readonly line: number;
  readonly text: string;
}

/** Matches a whole JSON string, or any single character other than white space. */
const TOKENS = /"[^"\\]*(?:\\[\s\S][^"\\]*)*"|\S/g;

/**
 * Accepts one object per line (JSON Lines), or objects that span several lines, with or without an enclosing array.
 * A file that fits neither form is split into lines, so that the JSON parser reports the error with a line number.
 */
export function taskTexts(file: string): readonly TaskText[] {
  const lines = file.split('\n').flatMap((text, i) => (text.trim() === '' ? [] : [{ line: i + 1, text }]));
  const [first] = lines;
  if (first === undefined || isJsonLine(first.text)) return lines;
  return topLevelObjects(file) ?? lines;
}

/** True if the line is a complete JSON value other than an array. */
function isJsonLine(line: string): boolean {
  try {
    return !Array.isArray(JSON.parse(line));
  } catch {
    return false;
  }
}

/**
 * Finds the outermost objects by matching braces. Returns null if there are none, if the braces do not match, or if
 * anything other than brackets and commas stands between the objects.
 */
function topLevelObjects(file: string): readonly TaskText[] | null {
  const objects: TaskText[] = [];
  let depth = 0;
  // These locate the start of the latest object.
  let start = 0;
  let line = 1;
  for (const { 0: token, index } of file.matchAll(TOKENS)) {
    if (token === '{') {
      if (depth === 0) {
        line += file.slice(start, index).split('\n').length - 1;
        start = index;
      }
      depth++;
    } else if (token === '}' && depth > 0) {
      depth--;
      if (depth === 0) objects.push({ line, text: file.slice(start, index + 1) });
    } else if (depth === 0 && !'[],'.includes(token)) return null;
  }
  return depth === 0 && objects.length > 0 ? objects : null;
}
