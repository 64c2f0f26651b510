/** Plays seeds with one sabotage until a check fails, and prints that seed and its problem as JSON. run.ts starts this. */
import { register } from 'node:module';
import { SABOTAGES } from './catalog.ts';

const [name, seeds] = process.argv.slice(2);
const sabotage = SABOTAGES.find((one) => one.name === name);
if (sabotage === undefined) throw new Error(`The catalog has no sabotage "${name}".`);
const url = new URL(`../../../${sabotage.file}`, import.meta.url).href;
register('./loader.mjs', import.meta.url, { data: { ...sabotage, url } });

// The product must load after the hook. Its own invariants stay as lenient as on a node, so only the checks can fail.
const { Violation } = await import('../checks/violation.ts');
const { failureOfSeed, storiesOf } = await import('../story/pairs.ts');

const all = Array.from({ length: Number(seeds) }, (_, index) => index + 1);
const likely = all.filter((seed) => storiesOf(seed).some(({ lines }) => sabotage.hint?.test(lines.join('\n'))));

for (const seed of new Set([...likely, ...all])) {
  const failure = await failureOfSeed(seed);
  if (failure === null) continue;
  // A sabotage that makes the product throw proves nothing about the checks.
  if (!(failure.cause instanceof Violation)) throw failure;
  process.stdout.write(JSON.stringify({ seed, problem: failure.kind }));
  break;
}
