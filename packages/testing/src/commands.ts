/** Returns the commands in code blocks, without comments. A line can end with a backslash. */
export const commandsIn = (text: string): string[] =>
  [...text.matchAll(/```sh\n([\s\S]*?)```|(?<=\n)((?: {4}\S.*\n)+)/g)]
    .flatMap(([, fenced, indented]) => (fenced ?? indented ?? '').replaceAll('\\\n', ' ').split('\n'))
    .flatMap((line) => line.match(/(?:[^'"|&<>]|<\w+>|'[^']*'|"[^"]*")+/g) ?? [])
    .map((line) => line.replace(/\s+#.*$/, '').trim())
    .filter((line) => /^(npx )?synkti [a-z]/.test(line) && !line.includes('[options]'));
