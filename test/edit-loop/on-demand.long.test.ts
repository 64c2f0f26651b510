/** `--on-demand` and `--on-demand-after` on the real command line, against a cluster without nodes. */
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { DEFAULT_SCALING } from '@synkti/core/spec/spec';
import { clientConfig } from '@synkti/emulator/test/endpoint';
import { SPEC, submitted } from '@synkti/jobs/test/tasks/idle-cluster';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Lab, openLab } from './lab.ts';

const SCALING = { ...DEFAULT_SCALING, min: 0, max: 5, targets: [{ metric: 'tasks', perNode: 4 }] };

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.write({ 'a.sh': 'true' });
  await deploy();
});
afterEach(() => lab.close());

async function putParameter(name: string, Value: string): Promise<void> {
  const ssm = new SSMClient(clientConfig(lab.bucket.url));
  await ssm.send(new PutParameterCommand({ Name: `/synkti/${name}`, Type: 'String', Overwrite: true, Value }));
  ssm.destroy();
}

const deploy = (launch: object = {}): Promise<void> =>
  putParameter('training/spec', JSON.stringify({ ...SPEC, scaling: SCALING, launch: { ...SPEC.launch, ...launch } }));
const type = (line: string) => lab.synkti(...line.split(' '));
const run = (line: string) => type(`run --workdir job ${line}`);
const shown = async (id: string) => JSON.parse((await type(`tasks show ${id} --json`)).out);

/** Submits a task with `run`, cancels it so that it can be continued, and returns its stored option. */
async function optionOf(id: string, flags: string): Promise<number | undefined> {
  expect(await run(`--detach --id ${id} ${flags}`)).toMatchObject({ code: 0 });
  const { onDemandAfter, requires = [] } = await submitted(lab.bucket, id);
  expect(requires.includes('onDemand')).toBe(onDemandAfter !== undefined);
  await type(`tasks cancel ${id}`);
  return onDemandAfter;
}

it("lets each flag replace the project's setting", async () => {
  lab.write({ 'synkti.toml': 'on-demand = true' });
  expect(await optionOf('a', 'a.sh')).toBe(0);
  expect(await optionOf('b', '--on-demand-after 2 a.sh')).toBe(2);
  expect(await optionOf('c', '--on-demand none a.sh')).toBeUndefined();
  lab.write({ 'synkti.toml': 'on-demand-after = 3' });
  expect(await optionOf('d', '--on-demand a.sh')).toBe(0);
  expect(await optionOf('e', '--on-demand none a.sh')).toBeUndefined();
});

it('passes the option on with --continue, unless a flag replaces it', async () => {
  expect(await optionOf('a', '--on-demand-after 2 a.sh')).toBe(2);
  expect(await optionOf('b', '--continue a')).toBe(2);
  expect(await optionOf('c', '--continue b --on-demand')).toBe(0);
  expect(await optionOf('d', '--continue c --on-demand none')).toBeUndefined();
  expect(await optionOf('e', '--continue d')).toBeUndefined();
});

it('does not take a value of --on-demand for the program', async () => {
  expect(await run('--on-demand true a.sh')).toMatchObject({
    code: 2,
    said: expect.stringContaining('takes no value'),
  });
});

it('refuses both options from one source', async () => {
  const error = { code: 2, said: expect.stringContaining('--on-demand and --on-demand-after cannot be combined') };
  expect(await type('submit --on-demand --on-demand-after 1 -- true')).toMatchObject(error);
  lab.write({ 'synkti.toml': 'on-demand = true\non-demand-after = 1' });
  expect(await run('--dry-run a.sh')).toMatchObject(error);
});

it('keeps or changes the option in a retry', async () => {
  await type('submit --id a --on-demand-after 2 -- true');
  const retried = async (flags: string): Promise<number | null> => {
    await type('tasks cancel a');
    expect(await type(`tasks retry a${flags}`)).toMatchObject({ code: 0 });
    return (await shown('a')).onDemand.after;
  };
  expect(await retried('')).toBe(2);
  expect(await retried(' --on-demand')).toBe(0);
  await deploy({ onDemandAfter: null });
  await type('tasks cancel a');
  const advice = /onDemandFallback.* To run on Spot instead, add --on-demand-after none\.\s*$/s;
  expect(await type('tasks retry a')).toMatchObject({ code: 2, said: expect.stringMatching(advice) });
  expect(await retried(' --on-demand-after none')).toBeNull();
});

it('shows the price in the plan, with its source', async () => {
  const { said, out } = await run('--dry-run --json --on-demand-after 2 --expected 10h a.sh');
  expect(said).toMatch(
    /On-Demand after 2 lost nodes, and Spot until then; a node such as \S+ costs \$[\d.]+ an hour On-Demand, or \$[\d.]+ for 10h \(estimated from its size: an emulator has no price list\)/,
  );
  expect(JSON.parse(out).onDemand).toMatchObject({ after: 2, usdPerHour: expect.any(Number) });
  expect((await run('--dry-run a.sh')).said).not.toContain('On-Demand');
});

it('accepts the flags only for the base without the fallback, and a deadline anywhere', async () => {
  await deploy({ onDemandAfter: null, onDemandBase: 1 });
  const note = expect.stringContaining('share the 1 node of capacity.onDemandBase');
  expect(await type('submit --on-demand -- true')).toMatchObject({ code: 0, said: note });
  await deploy({ onDemandAfter: null });
  const cause = expect.stringContaining('because it has capacity.onDemandFallback: false');
  expect(await type('submit --on-demand -- true')).toMatchObject({ code: 2, said: cause });
  expect(await type('submit --expected 1h --deadline 2h -- true')).toMatchObject({ code: 0 });
});

it('refuses the flags on a cluster of an earlier release', async () => {
  await putParameter('training/attributes', `bucket=${SPEC.bucket},features=cpus,release=source`);
  const said = expect.stringContaining('Deploy the cluster with Synkti 0.9.0 first');
  expect(await type('submit --on-demand-after 1 -- true')).toMatchObject({ code: 2, said });
});

it('drops the option on the cluster of a rehearsal without an app', async () => {
  await putParameter('rehearsal/spec', JSON.stringify({ ...SPEC, cluster: 'rehearsal' }));
  await putParameter('rehearsal/attributes', ',release=source');
  const said = expect.stringContaining('a rehearsal ignores');
  expect(await type('submit --cluster rehearsal --id a --on-demand -- true')).toMatchObject({ code: 0, said });
  expect(await submitted(lab.bucket, 'a')).not.toHaveProperty('onDemandAfter');
});
