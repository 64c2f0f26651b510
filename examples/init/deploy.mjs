// Checks your AWS account, asks before a bootstrap, and deploys the app. All arguments go to `cdk deploy`.
import { spawnSync } from 'node:child_process';
import { createInterface } from 'node:readline/promises';
import { parseArgs } from 'node:util';

/** The exit code of `synkti doctor --app` if the account lacks only the bootstrap. */
const NEEDS_BOOTSTRAP = 3;
const BOOTSTRAP = `The CDK needs a bootstrap once in each account and Region: a stack with a bucket
for uploads, and with IAM roles that deploy as an administrator.`;

// Every step must use the same account and Region.
const options = { profile: { type: 'string' }, region: { type: 'string' } };
const { profile, region } = parseArgs({ options, strict: false }).values;
const account = [...(profile ? ['--profile', profile] : []), ...(region ? ['--region', region] : [])];

// With --no-install, npx runs only the programs of this project.
const run = (...words) => spawnSync('npx', ['--no-install', ...words], { stdio: 'inherit' }).status ?? 1;

function stop(code, message) {
  if (message) process.stderr.write(`\n${message}\n`);
  process.exit(code);
}

async function agrees(question) {
  if (!process.stdin.isTTY) return false;
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  // Ctrl-C and Ctrl-D close the prompt without an answer.
  const closed = new Promise((resolve) => terminal.once('close', () => resolve('')));
  const answer = await Promise.race([terminal.question(`${question} [y/N] `).catch(() => ''), closed]);
  terminal.close();
  return /^y(es)?$/i.test(answer.trim());
}

const checked = run('synkti', 'doctor', '--app', ...account);
if (checked === NEEDS_BOOTSTRAP) {
  process.stderr.write(`\n${BOOTSTRAP}\n`);
  const bootstrap = ['cdk', 'bootstrap', ...account];
  if (!(await agrees('Run cdk bootstrap now?'))) {
    stop(2, `Nothing was deployed. Run this command, and then deploy again:\n  npx ${bootstrap.join(' ')}`);
  }
  if (run(...bootstrap) !== 0) stop(1);
} else if (checked === 1) {
  stop(1, `Nothing was deployed. To deploy despite the problem, run:\n  npx ${['cdk deploy', ...account].join(' ')}`);
} else if (checked !== 0) {
  stop(checked);
}
stop(run('cdk', 'deploy', ...process.argv.slice(2)));
