/**
 * Checks the templates of all examples, of other apps, and of `synkti verify-aws` with cfn-lint, including circular
 * dependencies. Run it with `node --conditions=synkti-source test/lib/cfn-lint.ts`. It is skipped without cfn-lint. Install it with
 * `pip install cfn-lint`.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEFAULTS } from '@synkti/client/up';
import { ALL } from '@synkti/diagnostics/experiments';
import { templateFor } from '@synkti/diagnostics/test/internals';
import { App } from 'aws-cdk-lib';
import { APPS } from './apps.ts';
import { endToEndStacks } from './end-to-end-app.ts';
import { EXAMPLES } from './examples.ts';
import { PLAIN, stackOfUp, TEAM } from './up-app.ts';

const BUNDLES = join(import.meta.dirname, 'bundles');

const say = (line: string): boolean => process.stdout.write(`${line}\n`);

/** Uses one folder per app, because the stacks have the same names. */
function synthesize(folder: string): string[] {
  return Object.values({ ...EXAMPLES, ...APPS }).flatMap((make, index) => {
    const outdir = join(folder, String(index));
    const context = { 'synkti:bundles': BUNDLES };
    const app = new App({ outdir, builtinCloudFormationValidation: false, treeMetadata: false, context });
    make(app);
    app.synth();
    return readdirSync(outdir)
      .filter((name) => /\.template(\.json)?$/.test(name))
      .map((name) => join(outdir, name));
  });
}

/** Creates the template of `synkti verify-aws` with all experiments. */
function verifyTemplate(folder: string): string {
  const place = {
    partition: 'aws',
    account: '123456789012',
    region: 'eu-west-1',
    caller: 'arn:aws:iam::123456789012:user/ada',
    vpcId: 'vpc-0123456789abcdef0',
    subnetIds: ['subnet-0123456789abcdef0', 'subnet-0123456789abcdef1'],
    clientAddress: '192.0.2.7',
  };
  const path = join(folder, 'verify-aws.template.json');
  writeFileSync(path, JSON.stringify(templateFor(place, 'run', ALL)));
  return path;
}

function upTemplate(outdir: string, settings: typeof PLAIN | typeof TEAM): string {
  const record = { ...DEFAULTS, ...settings, release: '0.8.0', zones: ['eu-west-1a'], types: ['m6i.xlarge'] };
  const stack = stackOfUp({ cluster: 'lab', account: '123456789012', region: 'eu-west-1', record }, outdir);
  App.of(stack)?.synth();
  return join(outdir, stack.templateFile);
}

function lint(folder: string): number {
  const templates = [
    ...synthesize(folder),
    verifyTemplate(folder),
    ...Object.values(endToEndStacks(join(folder, 'end-to-end'))).map(({ path }) => path),
    upTemplate(join(folder, 'up'), PLAIN),
    upTemplate(join(folder, 'team'), TEAM),
  ];
  const args = ['--regions', 'eu-west-1', '--ignore-checks', 'W', 'I', '--template', ...templates];
  const { status, stdout, stderr } = spawnSync('cfn-lint', args, { encoding: 'utf8', maxBuffer: 64 * 1_048_576 });
  if (status !== 0) {
    say(`${stdout}${stderr}`);
    return 1;
  }
  say(`cfn-lint reports no errors in ${templates.length} templates.`);
  return 0;
}

const version = spawnSync('cfn-lint', ['--version'], { encoding: 'utf8' });
if (version.status !== 0) {
  say('Skipped: cfn-lint is not installed. Install it with: pip install cfn-lint');
} else {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-templates-'));
  try {
    process.exitCode = lint(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
