/** Finds the arguments that a user has forgotten to repeat for `run --continue`. Only the program knows its syntax. */
interface Argument {
  /** The name of a flag or of a `name=value`. It is null for a positional argument. */
  readonly name: string | null;
  readonly words: string[];
}

/** Splits a command into its arguments. The plain words after a flag count as its values. */
function parseArguments(command: readonly string[]): Argument[] {
  const all: Argument[] = [];
  for (const word of command) {
    const name = /^--?[a-z][^=\s]*|^[+~]*[a-z_][\w./-]*(?==)/i.exec(word)?.[0] ?? null;
    const last = all.at(-1);
    if (name === null && last !== undefined && last.name === last.words[0]) last.words.push(word);
    else all.push({ name, words: [word] });
  }
  return all;
}

/**
 * Returns the words of the old command's arguments that the new one lacks. An argument with another value is not
 * dropped.
 */
export function droppedArguments(before: readonly string[], now: readonly string[]): string[] {
  const [old, kept] = [parseArguments(before), parseArguments(now)];
  const countWords = (all: readonly Argument[], name: string | null): number =>
    all.filter((one) => one.name === name).flatMap(({ words }) => words.flatMap((word) => word.split('=', 2))).length;
  const isRepeated = ({ words }: Argument): boolean => words.every((word) => now.includes(word));
  return old
    .filter((one) => countWords(kept, one.name) < countWords(old, one.name) && !isRepeated(one))
    .flatMap(({ words }) => words);
}
