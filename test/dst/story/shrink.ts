/** Makes a failing story short enough to read. */
import { isSetupLine, play, type Story, StoryFailure } from './play.ts';

/** Returns null if the story passes, or if it is not valid. */
export const failureOf = (story: Story): Promise<StoryFailure | null> =>
  play(story).then(
    () => null,
    (error: unknown) => (error instanceof StoryFailure ? error : null),
  );

/** Removes each line, and then each word, without which the story still fails in the same way. */
export async function shrink(story: Story, failure: StoryFailure): Promise<StoryFailure> {
  let [{ lines }, best] = [story, failure];
  const tryWith = async (index: number, replacement: readonly string[]): Promise<void> => {
    const shorter = lines.toSpliced(index, 1, ...replacement);
    const found = await failureOf({ ...story, lines: shorter });
    if (found?.kind === failure.kind) [lines, best] = [shorter, found];
  };
  for (let i = lines.length - 1; i >= 0; i--) if (!lines[i]?.startsWith('cluster')) await tryWith(i, []);
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i] ?? '';
    if (!isSetupLine(line)) continue;
    for (const word of line.split(' ').slice(1)) {
      const rest = (lines[i] ?? '').split(' ').filter((other) => other !== word);
      if (!word.startsWith('seed=')) await tryWith(i, [rest.join(' ')]);
    }
  }
  return best;
}
