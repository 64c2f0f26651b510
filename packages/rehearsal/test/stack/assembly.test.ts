import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Flags } from '../../src/flags.ts';
import { synthesize } from '../../src/stack/app.ts';
import { stackOfAssembly, stackOfTemplate } from '../../src/stack/assembly.ts';
import { protocolRemarks } from '../../src/stack/protocols.ts';
import { readStack } from '../../src/stack/settings.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synkti-test-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const CHOICE = { stack: null, cluster: null, parameters: {} };

const specOf = (cluster: string) =>
  JSON.stringify({
    format: 1,
    version: 1,
    cluster,
    clusterUid: 'e',
    desired: 4,
    launch: {
      templateId: 'lt-1',
      templateVersion: 1,
      pools: [{ instanceType: 'm7g.large', zone: 'eu-west-1a', subnetId: 's' }],
    },
    workloads: [{ kind: 'container', name: 'main', image: 'nginx', port: 80, health: { path: '/up' } }],
  });

const templateOf = (...clusters: string[]) => ({
  Resources: Object.fromEntries(
    clusters.map((name) => [
      `Spec${name}`,
      {
        Type: 'AWS::SSM::Parameter',
        Properties: { Name: `/synkti/${name}/spec`, Type: 'String', Value: specOf(name) },
      },
    ]),
  ),
});

function assembly(stacks: Readonly<Record<string, object>>): string {
  const artifacts = Object.fromEntries(
    Object.entries(stacks).map(([id, template]) => {
      writeFileSync(join(folder, `${id}.template.json`), JSON.stringify(template));
      const properties = { templateFile: `${id}.template.json`, stackName: `named-${id}` };
      return [id, { type: 'aws:cloudformation:stack', environment: 'aws://unknown-account/eu-west-1', properties }];
    }),
  );
  writeFileSync(join(folder, 'manifest.json'), JSON.stringify({ version: '1', artifacts }));
  return folder;
}

describe('stack selection', () => {
  it('finds the stack with a cluster, and its Region, zones, and pools', () => {
    const found = stackOfAssembly(assembly({ Network: { Resources: {} }, Web: templateOf('web') }), CHOICE);
    expect(found).toMatchObject({ name: 'named-Web', region: 'eu-west-1', assetsDir: folder });
    const pools = [{ instanceType: 'm7g.large', zone: 'eu-west-1a' }];
    expect(found.cluster).toMatchObject({ cluster: 'web', desired: 4, onDemandBase: 0, pools });
    expect(found.places.pools).toEqual([{ instanceType: 'm7g.large', zone: 'eu-west-1a' }]);
    expect(found.cluster.workloads).toEqual([
      { name: 'main', kind: 'container', port: 80, image: 'nginx', healthPath: '/up', hasTargets: false },
    ]);
  });

  it('uses --stack and --cluster', () => {
    const all = assembly({ A: templateOf('one', 'two'), B: templateOf('three') });
    expect(() => stackOfAssembly(all, CHOICE)).toThrow('Several stacks contain a SynktiCluster: A, B');
    expect(stackOfAssembly(all, { ...CHOICE, stack: 'B' }).cluster.cluster).toBe('three');
    expect(stackOfAssembly(all, { ...CHOICE, stack: 'named-A', cluster: 'two' }).cluster.cluster).toBe('two');
    expect(() => stackOfAssembly(all, { ...CHOICE, stack: 'C' })).toThrow('The app has no stack "C"');
    expect(() => stackOfAssembly(all, { ...CHOICE, stack: 'A', cluster: 'x' })).toThrow('one of one, two');
  });

  it('requires a stack with a cluster', () => {
    expect(() => stackOfAssembly(assembly({ A: { Resources: {} } }), CHOICE)).toThrow(
      'No stack of the app (A) contains a SynktiCluster.',
    );
    expect(() => stackOfAssembly(join(folder, 'none'), CHOICE)).toThrow(
      /Cannot read the cloud assembly .*manifest.json/,
    );
  });

  it('finds stacks in stages by the lines and patterns of the CDK, and their dependencies', () => {
    const inner = join(folder, 'assembly-Prod');
    mkdirSync(inner);
    const infos = ['new release', 'no tag [ack: synkti:repository]'].map((data) => ({ type: 'aws:cdk:info', data }));
    const stack = (templateFile: string, displayName: string, dependencies: string[] = []) => ({
      type: 'aws:cloudformation:stack',
      environment: 'aws://111122223333/eu-west-1',
      displayName,
      dependencies,
      metadata: { [`/${displayName}`]: [{ type: 'aws:cdk:warning', data: 'old runtime' }, ...infos] },
      properties: { templateFile, stackName: displayName.replace('/', '-') },
    });
    writeFileSync(
      join(inner, 'Net.json'),
      '{"Resources":{"Role":{"Type":"A::B::C","Properties":{"A":"x:111122223333:y"}}}}',
    );
    writeFileSync(join(inner, 'Web.json'), JSON.stringify(templateOf('web')));
    const artifacts = { N1: stack('Net.json', 'Prod/Net'), W1: stack('Web.json', 'Prod/Web', ['N1', 'W1.assets']) };
    writeFileSync(join(inner, 'manifest.json'), JSON.stringify({ artifacts }));
    const nested = { type: 'cdk:cloud-assembly', properties: { directoryName: 'assembly-Prod' } };
    writeFileSync(join(folder, 'manifest.json'), JSON.stringify({ artifacts: { 'assembly-Prod': nested } }));
    for (const name of ['Prod/Web', 'Prod-Web', 'Prod/Web (Prod-Web)', 'Prod/*', '**', '*/Web', 'W1']) {
      const found = stackOfAssembly(folder, { ...CHOICE, stack: name });
      expect(found).toMatchObject({ name: 'Prod-Web', assetsDir: inner, before: [{ name: 'Prod-Net' }] });
      expect(JSON.stringify(found.before[0]?.template)).toContain('x:123456789012:y');
      expect(found.warnings).toEqual(
        ['Net', 'Web'].flatMap((id) => [
          `[Warning at /Prod/${id}] old runtime`,
          `[Info at /Prod/${id}] no tag [ack: synkti:repository]`,
        ]),
      );
    }
    expect(() => stackOfAssembly(folder, { ...CHOICE, stack: 'Beta/*' })).toThrow(
      'Use --stack with one of Prod/Net, Prod/Web',
    );
  });

  it('finds a cluster in a nested stack without asset metadata, and keeps its SSM parameters', () => {
    const Nested = { Type: 'AWS::CloudFormation::Stack', Properties: { TemplateURL: 'https://s3/assets/ab12.json' } };
    const all = assembly({ A: { Resources: { Nested } } });
    const Image = { Type: 'AWS::SSM::Parameter::Value<String>', Default: '/ami' };
    const Template = { Type: 'A::B::C', Properties: { ImageId: { Ref: 'Image' } } };
    const inner = { Parameters: { Image }, Resources: { ...templateOf('web').Resources, Template } };
    writeFileSync(join(all, 'inner.json'), JSON.stringify(inner));
    const asset = { source: { path: 'inner.json' }, destinations: { here: { objectKey: 'ab12.json' } } };
    writeFileSync(join(all, 'A.assets.json'), JSON.stringify({ files: { ab12: asset } }));
    expect(stackOfAssembly(all, CHOICE)).toMatchObject({
      cluster: { cluster: 'web' },
      template: {
        Parameters: { NestedImage: Image },
        Resources: { NestedTemplate: { Properties: { ImageId: { Ref: 'NestedImage' } } } },
      },
    });
  });

  it('says that it cannot send requests to a gRPC service', () => {
    const Group = { Type: 'AWS::ElasticLoadBalancingV2::TargetGroup', Properties: { ProtocolVersion: 'GRPC' } };
    const remarksOf = (more: object): string[] =>
      protocolRemarks(
        stackOfAssembly(assembly({ A: { Resources: { ...templateOf('web').Resources, ...more } } }), CHOICE),
      );
    expect(remarksOf({ Group })).toEqual([expect.stringContaining('Group uses gRPC, and the rehearsal cannot send')]);
    expect(remarksOf({})).toEqual([]);
  });

  it('uses the values of --ssm', () => {
    const Parameters = { P: { Type: 'AWS::SSM::Parameter::Value<String>', Default: '/api' } };
    const Q = { Type: 'A::B::C', Properties: { Value: 'a{{resolve:ssm:/api}}b' } };
    const { Resources } = templateOf('web');
    const all = assembly({ A: { Parameters, Resources: { ...Resources, Q } } });
    const { template } = stackOfAssembly(all, { ...CHOICE, ssm: { '/api': 'https://"$&"' } });
    expect(template).toMatchObject({
      Parameters: { P: { Type: 'String', Default: 'https://"$&"' } },
      Resources: { Q: { Properties: { Value: 'ahttps://"$&"b' } } },
    });
  });

  it('accepts a template file', () => {
    const path = join(folder, 'x.template.json');
    writeFileSync(path, JSON.stringify(templateOf('web')));
    expect(stackOfTemplate(path, CHOICE)).toMatchObject({ name: 'x', region: 'us-east-1', assetsDir: null });
    writeFileSync(path, 'Resources:');
    expect(() => stackOfTemplate(path, CHOICE)).toThrow(/x.template.json.*line 1/);
    writeFileSync(path, '{"Resources": {}}');
    expect(() => stackOfTemplate(path, CHOICE)).toThrow('contains no SynktiCluster');
  });
});

/** An app that writes an assembly and its environment variables. */
const APP = `
const { writeFileSync } = require('node:fs');
const out = process.env.CDK_OUTDIR;
writeFileSync(out + '/manifest.json', '{"artifacts":{}}');
writeFileSync(out + '/environment.json', JSON.stringify([process.env.CDK_CONTEXT_JSON, process.env.CDK_DEFAULT_REGION]));
`;

describe('CDK app', () => {
  it('runs like in the CDK CLI, with command and context from cdk.json', async () => {
    writeFileSync(join(folder, 'app.cjs'), APP);
    writeFileSync(join(folder, 'cdk.json'), '{"app": "node app.cjs", "context": {"color": "blue"}}');
    writeFileSync(join(folder, 'cdk.context.json'), '{"zone": "a"}');
    const made = await synthesize(null, folder, 'eu-west-1');
    try {
      const { readFileSync } = await import('node:fs');
      const [context] = JSON.parse(readFileSync(join(made.directory, 'environment.json'), 'utf8')) as [string];
      expect(JSON.parse(context)).toMatchObject({
        color: 'blue',
        zone: 'a',
        'availability-zones:account=123456789012:region=eu-west-1': ['eu-west-1a', 'eu-west-1b', 'eu-west-1c'],
      });
    } finally {
      made.remove();
    }
  });

  it('runs again with the answers of lookups, but not with unknown ones', async () => {
    const app = `const context = JSON.parse(process.env.CDK_CONTEXT_JSON);
      const props = { account: process.env.CDK_DEFAULT_ACCOUNT, region: 'eu-west-1', domainName: 'example.com' };
      const missing = context.zone ? undefined : [{ key: 'zone', provider: process.argv[2], props }];
      require('node:fs').writeFileSync(process.env.CDK_OUTDIR + '/manifest.json', JSON.stringify({ missing, context }));
      console.error('a warning');`;
    writeFileSync(join(folder, 'lookup.cjs'), app);
    writeFileSync(
      join(folder, 'cdk.context.json'),
      '{"availability-zones:account=111122223333:region=eu-west-1":["x"]}',
    );
    const made = await synthesize('node lookup.cjs hosted-zone', folder, 'eu-west-1');
    const { readFileSync } = await import('node:fs');
    const { context } = JSON.parse(readFileSync(join(made.directory, 'manifest.json'), 'utf8'));
    expect(context.zone).toEqual({ Id: expect.stringMatching(/^\/hostedzone\/Z/), Name: 'example.com.' });
    expect(made.remarks).toEqual(['a warning', expect.stringContaining('public subnets): zone')]);
    made.remove();
    await expect(synthesize('node lookup.cjs plugin', folder, 'eu-west-1')).rejects.toThrow('Run "cdk synth" once');
  });

  it.each([
    ['exit 3', 'The app "exit 3" failed (3)'],
    ['echo broken >&2; exit 1', '\n  broken'],
    ['echo npm error npx canceled due to missing packages; exit 1', 'for example with "npm install".'],
    [`node -e "require('@no/package')"`, 'for example with "npm install".'],
    ['node no-file.js', /Node\.js v[\d.]+$/],
    ['true', 'wrote no cloud assembly'],
    ['cdk.out', 'Run "npx cdk synth" first'],
    ['../production/cdk.out/', 'is not a synthesized app'],
    ['.', 'is not a synthesized app'],
    ['cat cdk.out', 'The app "cat cdk.out" failed'],
  ])('reports the failure of %s', async (command, problem) => {
    await expect(synthesize(command, folder, 'eu-west-1')).rejects.toThrow(problem);
  });

  it('requires a command', async () => {
    await expect(synthesize(null, folder, 'eu-west-1')).rejects.toThrow('has no cdk.json with "app"');
    writeFileSync(join(folder, 'cdk.json'), '{');
    await expect(synthesize(null, folder, 'eu-west-1')).rejects.toThrow(/cdk.json.*line 1/);
  });
});

describe('stack settings', () => {
  const service = { exampleService: '/service.mjs', path: '/', port: 9_000, environment: {}, isolate: null };
  const read = (flags: Flags) => readStack(flags, service);
  const path = (): string => {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, 'x.json'), JSON.stringify(templateOf('web')));
    return join(folder, 'x.json');
  };

  it('replaces a container with the example service, with the same health check path', async () => {
    const found = await read({ template: path() });
    expect(found).toMatchObject({
      stubs: { main: { command: [process.execPath, '/service.mjs', '/up'], inFlightPath: '/in-flight' } },
      workload: { name: 'main', port: 8_080, healthPath: '/up' },
    });
    expect(found?.remarks.join()).toContain('replaces the container nginx');
    expect(found?.location.pools[0]).toMatchObject({ instanceType: 'm7g.large', zone: 'eu-west-1a' });
  });

  it('uses the stub of the user, or the container itself', async () => {
    const own = await read({ template: path(), stub: ['main=node --version'] });
    expect(own?.stubs.main?.command.slice(1)).toEqual(['--version']);
    expect(own?.stubs.main?.inFlightPath).toBeNull();
    expect((await read({ template: path(), docker: true }))?.workload.port).toBe(80);
  });

  it('uses --port for the workload, and a local port for each program', async () => {
    expect(await read({ template: path() })).toMatchObject({ portOf: {}, ports: [8_080], imagesNotRun: ['nginx'] });
    const own = await read({ template: path(), port: '9000' });
    expect(own).toMatchObject({ portOf: { 80: 9_000 }, ports: [9_000], workload: { port: 9_000 } });
    expect(await read({ template: path(), docker: true })).toMatchObject({ ports: [], imagesNotRun: [] });
  });

  it('says that --ssm has no effect without a stack', async () => {
    const lines: string[] = [];
    const service = { exampleService: '/service.mjs' } as Parameters<typeof readStack>[1];
    expect(await readStack({ ssm: ['/a=b'] }, service, (line) => lines.push(line))).toBeNull();
    expect(lines).toEqual(['Note: --ssm has no effect without --app or --template.']);
  });

  it('returns null without a stack', async () => {
    expect(await read({})).toBeNull();
  });

  it.each([
    [{ app: true, template: 'x' }, 'Cannot combine --app and --template'],
    [{ template: '/none.json' }, 'the file does not exist'],
    [{ template: 'x', nodes: '3' }, 'Cannot use --nodes with a stack'],
    [{ stub: ['a=b'] }, '--stub needs a stack'],
    [{ template: 'x', parameter: ['A'] }, '--parameter Name=value'],
  ])('rejects %j', async (rest, problem) => {
    await expect(read(rest)).rejects.toThrow(problem);
  });

  it('rejects stubs for unknown workloads', async () => {
    await expect(read({ template: path(), stub: ['db=node x'] })).rejects.toThrow('Use one of main');
    await expect(read({ template: path(), stub: ['node x'] })).rejects.toThrow('--stub web="node server.js"');
  });
});
