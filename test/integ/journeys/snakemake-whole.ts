/** A whole workflow as one task, with the commands of docs/snakemake.md, through a notice and through a crash. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, type User } from './shell.ts';

/** In the first execution, the job behind the checkpoint stays with half of its output. */
const SNAKEFILE = `START = "echo {rule} >> $NOTES; "

def pieces(wildcards):
    folder = checkpoints.cut.get().output[0]
    return expand("copies/{n}", n=sorted(glob_wildcards(f"{folder}/{{n,[0-9]}}").n))

rule join:
    input: pieces
    output: "results/all"
    shell: START + "cat {input} > {output}"

checkpoint cut:
    input: "genome/letters"
    output: directory("pieces")
    conda: "tools.yaml"
    shell: START + "mkdir {output}; $REVERSE < {input} > {output}/1"

rule copy:
    input: "pieces/{n}"
    output: "copies/{n}"
    shell: START + "echo half > {output}; [ $SYNKTI_FENCING_TOKEN != 1 ] || sleep 3600; cp {input} {output}"
`;

/** Starts the workflow, and returns its node when the second job has started. */
async function start(user: User, id: string, flags: string, command: string): Promise<string> {
  const cwd = join(user.folder, id);
  user.write(`${id}/Snakefile`, SNAKEFILE);
  user.write(`${id}/tools.yaml`, 'channels: [conda-forge]\ndependencies: [datamash=1.9]\n');
  user.shell('cp "$(synkti snakemake-profile)/resume.py" .', { cwd });
  const task = `--id ${id} --checkpoint . --output results --data s3://lab-files/genome --env NOTES=${cwd}.notes`;
  const script = `echo $$ $PPID > $NOTES.pids; [ -L genome ] || ln -s "$SYNKTI_DATA_DIR/0" genome; exec ${command}`;
  user.shell(`synkti run --detach ${task} ${flags} sh -c '${script}'`, { cwd });
  await user.repeat(`cat ${id}.notes`, /^copy$/m);
  return JSON.parse(user.shell(`synkti tasks show ${id} --json`)).lease.attempts[0].instanceId;
}

function checkEnd(user: User, id: string): void {
  const log = user.shell(`synkti run --attach ${id}`);
  const read = (path: string): string => readFileSync(join(user.folder, path), 'utf8');
  check(read(`synkti-results/${id}/all`) === 'b\ta\n', `after a ${id}, the result is right`, log);
  check(read(`${id}.notes`) === 'cut\ncopy\ncopy\njoin\n', `after a ${id}, only the killed job runs again`, log);
}

/** Waits for a checkpoint with the half-written output, and returns the paths of its files. */
const savedFiles = (user: User, id: string): Promise<string> =>
  user.repeat(`rm -rf saved; synkti tasks get ${id} saved --checkpoint; cat saved/copies/1; find saved`, /^half$/m);

export async function runWholeWorkflows(user: User): Promise<void> {
  const aws = (code: string): string => user.shell(`python -c "import boto3; ${code}"`);
  aws("boto3.client('s3').put_object(Bucket='lab-files', Key='genome/letters', Body='a\\tb\\n')");

  // Emulated nodes have this machine's Python, for which conda may have no build yet.
  const setup = "--with conda:python=3.14 --with conda:conda --with snakemake==9.27.2 --env REVERSE='datamash reverse'";
  const saves = '--checkpoint-interval 10s';
  const node = await start(user, 'notice', `${setup} ${saves}`, 'python3 resume.py --cores 2 --sdm conda');
  const files = await savedFiles(user, 'notice');
  check(!/datamash|letters/.test(files), 'the checkpoint has neither the conda environment nor the data', files);
  user.interrupt(`--node ${node} --output drill`);
  checkEnd(user, 'notice');

  // This task borrows the user's Snakemake, which saves two installations.
  const python = user.shell('echo "$(dirname "$(command -v snakemake)")/python"').trim();
  const next = await start(user, 'crash', `--env REVERSE=rev ${saves}`, `${python} resume.py --cores 2`);
  await savedFiles(user, 'crash');
  // The agent of this rehearsal's node freezes before the task ends, so nothing is saved.
  user.shell('read task agent < crash.notes.pids; kill -STOP $agent; kill -KILL -- -$task');
  aws(`boto3.client('ec2').terminate_instances(InstanceIds=['${next}'])`);
  checkEnd(user, 'crash');
}
