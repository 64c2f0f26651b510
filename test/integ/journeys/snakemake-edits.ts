/**
 * A scientist edits a workflow between its runs. Each task must run the same jobs, and give the same results, as Snakemake
 * alone in a copy of the directory. Run it with `node test/integ/journeys/snakemake-edits.ts` after `npm run build`.
 * It needs Git, and Snakemake on the PATH.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { check, journey, type User } from './shell.ts';

/** Each job notes its start outside the workflow. */
const START = 'START = "echo {rule} >> $NOTES; "\n';

/** The last rule has a typo, and rejects three more mistakes. The rule "slow" still runs when it first fails. */
const FAULTY = {
  Snakefile: `${START}configfile: "config.yaml"

rule all:
    input: "results/report", "results/slow"

rule report:
    input: "work/a.score", "work/b.score", "work/limit"
    output: "results/report"
    log: "logs/report"
    shell: "catt {input} > {output} 2> {log}; ! grep -E 'nan|none|bad' {output} || exit 1; until [ -e $NOTES.gate ]; do sleep 1; done"

rule slow:
    output: "results/slow"
    priority: 1
    shell: START + "until [ -e logs/report ]; do sleep 1; done; sleep 2; echo late > {output}"

rule trim:
    input: "reads/{sample}"
    output: "work/{sample}.trimmed"
    shell: "echo trim {wildcards.sample} >> $NOTES; head -2 {input} > {output}"

rule score:
    input: "work/{sample}.trimmed"
    output: "work/{sample}.score"
    script: "score.py"

rule limit:
    output: "work/limit"
    params: config["limit"]
    shell: START + "echo {params} > {output}"
`,
  'score.py': `import os
print("score", snakemake.wildcards.sample, file=open(os.environ["NOTES"], "a"))
print("nan", *open(snakemake.input[0]).read().split(), file=open(snakemake.output[0], "w"))
`,
  'config.yaml': 'limit: none\n',
  'reads/a': '1\n2\n3\n',
  'reads/b': 'bad\n5\n6\n',
};

/** The file, the mistake, the correction, and the finished jobs that it concerns. */
const FIXES = [
  ['Snakefile', 'catt', 'cat', ''],
  ['score.py', '"nan"', '"score"', 'score a, score b'],
  ['config.yaml', 'none', '9', 'limit'],
  ['reads/b', 'bad', '4', 'score b, trim b'],
] as const;

/** Snakemake marks an output as incomplete only after its job has started, so the job waits for that before the kill. */
const STALE = {
  '.gitignore': '.snakemake/\nresults/\n',
  'config.yaml': 'count: 3\n',
  Snakefile: `${START}configfile: "config.yaml"

rule gather:
    input: "work/edited", "work/killed", "work/kept"
    output: directory("results")
    shell: START + "mkdir {output}; cat {input} > {output}/all"

rule edited:
    output: "work/edited"
    params: config["count"]
    shell: START + "seq {params} > {output}"

rule killed:
    input: "work/kept"
    output: "work/killed"
    shell: START + "echo half > {output}; while [ -e $NOTES.kill ]; do ls .snakemake/incomplete/* && kill -KILL $PPID $$; done; echo whole > {output}"

rule kept:
    output: "work/kept"
    shell: START + "echo kept > {output}"
`,
};

/** A workflow in two directories: one for tasks, and one for Snakemake alone. */
class Twins {
  readonly #user: User;
  readonly #name: string;
  readonly #python: string;

  constructor(user: User, name: string, files: Readonly<Record<string, string>>) {
    [this.#user, this.#name] = [user, name];
    // The tasks borrow the user's Snakemake, which saves an installation for each edit.
    this.#python = join(dirname(user.shell('command -v snakemake')), 'python');
    for (const twin of ['task', 'plain']) {
      for (const [path, text] of Object.entries(files)) user.write(`${name}/${twin}/${path}`, text);
    }
    this.shell('task', 'git init -q && cp "$(synkti snakemake-profile)/resume.py" .');
  }

  shell(twin: string, command: string, codes: number[] | null = [0]): string {
    const cwd = join(this.#user.folder, this.#name, twin);
    return this.#user.shell(`export NOTES=${cwd}.notes; ${command}`, { cwd, codes });
  }

  edit(path: string, before: string, after: string): void {
    for (const twin of ['task', 'plain']) this.#user.edit(`${this.#name}/${twin}/${path}`, [[before, after]]);
  }

  submit(flags: string, code = 0): string {
    const task = '--workdir . --checkpoint . --output results --env NOTES';
    return this.shell('task', `synkti submit ${flags} ${task} -- ${this.#python} resume.py --cores 2`, [code]);
  }

  /** Returns the jobs that have started since the last call. */
  takeJobs(twin: string): string {
    const path = `${this.#name}/${twin}.notes`;
    const lines = readFileSync(join(this.#user.folder, path), 'utf8').split('\n');
    this.#user.write(path, '');
    return lines.filter(Boolean).sort().join(', ');
  }

  checkJobs(what: string, expected: string, log: string): void {
    const [task, plain] = [this.takeJobs('task'), this.takeJobs('plain')];
    const text = `${what}, the same jobs run as without Synkti: ${expected || 'only the failed one'}`;
    check(task === plain && task === expected, text, `${log}\nTask: ${task}\nPlain: ${plain}`);
  }

  checkResults(id: string): void {
    const output = this.shell('plain', `synkti tasks get ${id} ../got && diff -r results ../got && echo equal`, null);
    check(/^equal$/m.test(output), `the results of ${id} equal those of the plain run`, output);
  }
}

async function fixFailures(user: User): Promise<void> {
  const flow = new Twins(user, 'faulty', FAULTY);
  flow.shell('plain', 'touch $NOTES.gate; snakemake --cores 2', [1]);
  let log = flow.submit('--id flow-0 --retries 1 --wait', 1);
  flow.checkJobs('with a retry', 'limit, score a, score b, slow, trim a, trim b', log);
  const saved = flow.shell('.', 'synkti tasks get flow-0 state --checkpoint; cat state/logs/report');
  check(/catt: command not found/.test(saved), "the checkpoint has the failed rule's log", saved);

  for (const [index, [path, before, after, concerned]] of FIXES.entries()) {
    const isLast = index === FIXES.length - 1;
    const id = `flow-${index + 1}`;
    flow.edit(path, before, after);
    flow.shell('plain', 'snakemake --cores 2', [isLast ? 0 : 1]);
    const flags = `--id ${id} --continue flow-${index} --retries 0`;
    log = isLast ? await interrupt(user, flow, id, flags) : flow.submit(`${flags} --wait`, 1);
    flow.checkJobs(`after a fix of ${path}`, concerned, log);
  }
  flow.checkResults(`flow-${FIXES.length}`);
}

/** A task that starts from a marked state must keep saving. Returns its log. */
async function interrupt(user: User, flow: Twins, id: string, flags: string): Promise<string> {
  flow.submit(`${flags} --checkpoint-interval 10s`);
  await user.repeat(
    `rm -rf saved; synkti tasks get ${id} saved --checkpoint; cat saved/results/report`,
    /^score 4 5$/m,
  );
  const [{ instanceId }] = JSON.parse(user.shell(`synkti tasks show ${id} --json`)).lease.attempts;
  user.interrupt(`--node ${instanceId} --output drill`);
  await user.repeat(`synkti tasks show ${id} --json`, /"end": "(interrupted|handed-off)"/);
  return flow.shell('task', `touch $NOTES.gate; synkti tasks follow ${id} && synkti tasks logs ${id}`);
}

/** A local run leaves an output with old `params`, a half-written one, and a good one. The last rule makes the output folder. */
function continueLocalRun(user: User): void {
  const flow = new Twins(user, 'stale', STALE);
  for (const twin of ['task', 'plain']) {
    flow.shell(twin, 'snakemake --cores 1 work/edited; touch $NOTES.kill; snakemake --cores 1; rm $NOTES.kill');
    flow.takeJobs(twin);
  }
  flow.edit('config.yaml', '3', '5');
  flow.shell('plain', 'snakemake --cores 2 --rerun-incomplete --nolock');
  flow.shell('task', 'mkdir plots');
  const log = flow.submit('--id stale --wait');
  check(
    /tell Snakemake what is outdated:\s\.snakemake\/\n.*no files to send.*:\splots\//.test(log),
    'submit names the records and the empty folder',
    log,
  );
  flow.checkJobs('after a local run', 'edited, gather, killed', log);
  flow.checkResults('stale');
}

await journey(async (user) => {
  user.install();
  user.environment.SYNKTI_CLUSTER = 'rehearsal';
  await user.during('synkti rehearse --nodes 1 --tasks 1 --task-length 1s --interrupt 0@1s', async () => {
    await fixFailures(user);
    continueLocalRun(user);
  });
});
