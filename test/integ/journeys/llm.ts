/** A user rehearses the app of docs/llm.md. Conversations run through its relays during an interruption and an update. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, checkReport, journey, REHEARSED, ROOT, say } from './shell.ts';

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.ts', /```ts\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs/llm.md'), 'utf8'))?.[1] ?? '');
  const program = (name: string): string =>
    `node --import ${join(ROOT, 'test/typescript.mjs')} ${join(ROOT, 'test/integ/llm', name)}`;
  const programs = `--stub main="${program('engine.ts')}" --run "${program('agents.ts')}"`;
  const report = user.shell(
    `synkti rehearse --app "npx tsx app.ts" ${programs} --rate 5 --interrupt 1@15s --update @45s`,
    REHEARSED,
  );
  checkReport('the model', report);
  check(/PASS {2}Your job/.test(report), 'no request is lost, and conversations stay with their nodes', report);
  say(report);
});
