/**
 * Kills examples/snakemake/resume.py at random moments, without Synkti, and compares its result with that of an undisturbed
 * Snakemake. Run it with `node test/integ/journeys/snakemake-kills.ts [SEED]`. It needs Snakemake on the PATH.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { check, journey, ROOT, say, type User } from './shell.ts';

/** Each job notes its start outside the workflow, and has half of its output for a while. */
const SNAKEFILE = `START = "echo {rule} {wildcards} >> ../starts; "

(SEEDS,) = glob_wildcards("{name,seed.*}")

onsuccess:
    shell("echo half > results/end; echo handler >> ../starts; sleep 1; echo {SEEDS} > results/end")

def parts(wildcards):
    folder = checkpoints.split.get().output[0]
    return expand("sums/{n}", n=sorted(glob_wildcards(f"{folder}/{{n,[0-9]}}").n))

rule report:
    input: parts, "../count", "seed.copy"
    output: update("results/history"), "results/total"
    shell: START + "echo again >> {output[0]}; echo half > {output[1]}; sleep 0.4; cat {input} > {output[1]}"

checkpoint split:
    input: "seed"
    output: directory("parts")
    shell: START + "mkdir {output}; for n in 1 2 3; do seq $n $(cat {input}) > {output}/$n; sleep 0.2; done"

rule double:
    input: "parts/{n}"
    output: temp("doubled/{n}")
    shell: START + "cat {input} >> {output}; sleep 0.4; cat {input} >> {output}"

rule sum:
    input: "doubled/{n}"
    output: protected("sums/{n}")
    shell: START + "echo half > {output}; sleep 0.4; cksum < {input} > {output}"

rule copy:
    output: "seed.copy"
    shell: START + "cp seed {output}"

rule numbers:
    output: pipe("numbers")
    shell: START + "(seq 50; sleep 0.4; seq 50) > {output}"

rule count:
    input: "numbers"
    output: "../count"
    shell: START + "wc -l < {input} > {output}"
`;

const seed = process.argv[2] ?? String(Date.now() % 1_000_000);
let draws = 0;
const random = (): number => createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32;

function prepare(user: User, name: string): string {
  user.write(`${name}/starts`, '');
  user.write(`${name}/flow/Snakefile`, SNAKEFILE);
  user.write(`${name}/flow/seed`, '9');
  user.write(`${name}/flow/results/history`, 'first\n');
  return join(user.folder, name, 'flow');
}

const startsIn = (flow: string): string[] => readFileSync(join(flow, '../starts'), 'utf8').split('\n').slice(0, -1);
const resultsIn = (user: User, cwd: string): string => user.shell('tail results/* sums/* parts/*', { cwd });

const isInFirstHandler = (flow: string): boolean => startsIn(flow).filter((start) => start === 'handler').length === 1;

/** Stops the script a random time after one of its jobs has started. Returns its output, and whether it has finished. */
async function runAndKill(flow: string): Promise<{ output: string; isDone: boolean }> {
  const starts = startsIn(flow).length + 1 + Math.floor(random() * 3);
  const hadHandler = isInFirstHandler(flow);
  const [delayMs, kind] = [random() * 800, random()];
  const script = join(ROOT, 'examples/snakemake/resume.py');
  const child = spawn('python3', [script, '--cores', '2', '--scheduler', 'greedy'], { cwd: flow, detached: true });
  let output = '';
  child.stderr.on('data', (chunk) => (output += chunk));
  const closed = once(child, 'close');
  while (child.exitCode === null && startsIn(flow).length < starts && (hadHandler || !isInFirstHandler(flow)))
    await wait(10);
  await wait(delayMs);
  if (child.exitCode === null && child.pid !== undefined) {
    // A crash ends all processes, and a notice reaches only the script.
    if (kind < 0.6) process.kill(-child.pid, 'SIGKILL');
    else child.kill(kind < 0.8 ? 'SIGUSR1' : 'SIGTERM');
  }
  const [code] = await closed;
  if (code === 1) throw new Error(`The script has failed:\n${output}`);
  return { output, isDone: code === 0 };
}

await journey(async (user) => {
  say(`The seed is ${seed}.`);
  const [calm, killed] = [prepare(user, 'calm'), prepare(user, 'killed')];
  user.shell('snakemake --cores 2 --scheduler greedy', { cwd: calm });
  const finished = new Set<string>();
  const repeated: string[] = [];
  let kills = 0;
  for (; ; kills++) {
    const before = startsIn(killed).length;
    const { output, isDone } = await runAndKill(killed);
    repeated.push(...startsIn(killed).filter((start, index) => index >= before && finished.has(start)));
    for (const [, id] of output.matchAll(/Finished jobid: (\d+)/g)) {
      const job = new RegExp(`(\\w+):\\n(?: {4}.*\\n)*? {4}jobid: ${id}\\n((?: {4}.*\\n)*)`).exec(output);
      if (job !== null) finished.add([job[1], /wildcards: n=(\d)/.exec(job[2] ?? '')?.[1]].join(' ').trim());
    }
    if (isDone) break;
  }
  const results = resultsIn(user, killed);
  check(kills > 0 && results === resultsIn(user, calm), `the results are right after ${kills} kills`, results);
  check(finished.size > 0 && repeated.length === 0, 'no finished job runs again', repeated.join('\n'));
  check(!existsSync(join(killed, 'numbers')), 'no pipe remains');
});
