/** Tests the parts of a rehearsal that help with a service of the user. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openPorts } from '@synkti/core/text/open-ports';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { notPassedText, readEnvironment, variablesNotPassed } from '../../src/service/environment.ts';
import { lineWithPort } from '../../src/service/fixed-port.ts';
import { causeIn, crowdedHint } from '../../src/service/service-log.ts';
import { sourcesIn } from '../../src/service/sources.ts';
import { readProgram } from '../../src/service/workload.ts';
import { requiredResources } from '../../src/stack/hooks.ts';

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'own-service-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('environment', () => {
  it('combines variables of the shell, of flags, and of a file', () => {
    const envFile = join(folder, '.env');
    writeFileSync(envFile, '# database\nDATABASE_URL="postgres://file"\nPORT=3000\nAWS_PROFILE=me\nDEBUG=\n');
    const env = ['TOKEN', 'DATABASE_URL=postgres://flag?a=b'];
    expect(readEnvironment({ env, envFile }, { TOKEN: 'secret', OTHER: 'x' })).toEqual({
      DATABASE_URL: 'postgres://flag?a=b',
      DEBUG: '',
      TOKEN: 'secret',
    });
  });

  it.each([
    [['TOKEN'], 'your shell has no variable TOKEN'],
    [['PORT=3000'], 'Cannot set PORT with --env'],
    [['=x'], 'Use NAME or NAME=VALUE'],
  ])('rejects --env %j', (env, problem) => {
    expect(() => readEnvironment({ env }, {})).toThrow(problem);
  });

  it('lists the variables that the service does not receive, without those of the shell itself', () => {
    const shell = {
      PATH: '/bin',
      LC_ALL: 'C',
      npm_config_x: '1',
      AWS_REGION: 'x',
      TOKEN: 's',
      A: 'a',
      DATABASE_URL: 'd',
    };
    const sources = 'connect(process.env.DATABASE_URL)';
    expect(variablesNotPassed(shell, { TOKEN: 's' }, sources)).toEqual(['DATABASE_URL', 'A']);
    expect(notPassedText(['DATABASE_URL'])).toContain('variables of your shell: DATABASE_URL.');
    expect(notPassedText([])).toBeNull();
  });
});

describe('fixed port', () => {
  it('is found in the tables of the kernel', () => {
    const row = (address: string, state: string, inode: number): string =>
      `   0: ${address} 00000000:0000 ${state} 00000000:00000000 00:00000000 00000000     0        0 ${inode} 1`;
    const rows = [row('00000000:0BB8', '0A', 1), row('0A01417F:1F90', '0A', 2), row('00000000:0BB9', '01', 3)];
    rows.push(row('0100007F:1388', '0A', 5));
    const v6 = row(`${'0'.repeat(32)}:1388`, '0A', 4);
    expect([...openPorts(['header', ...rows, v6].join('\n'))]).toEqual([
      ['1', { port: 3_000, scope: 'all addresses' }],
      ['2', { port: 8_080, scope: 'other' }],
      ['5', { port: 5_000, scope: '127.0.0.1' }],
      ['4', { port: 5_000, scope: 'all addresses' }],
    ]);
  });

  it('is found in the sources', () => {
    mkdirSync(join(folder, 'node_modules'));
    writeFileSync(join(folder, 'node_modules/x.js'), 'listen(3000)');
    mkdirSync(join(folder, 'src'));
    writeFileSync(join(folder, 'src/server.js'), '// 3000 users\nconst a = 1;\n  server.listen(3000);\n');
    expect(lineWithPort(folder, 3_000)).toEqual({ file: 'src/server.js', line: 3, text: 'server.listen(3000);' });
    expect(lineWithPort(folder, 4_000)).toBeNull();
    writeFileSync(join(folder, 'a.js'), 'server.listen(process.env.PORT ?? 3000);');
    expect(lineWithPort(folder, 3_000)?.file).toBe('src/server.js');
    writeFileSync(join(folder, 'b.js'), 'server.listen(3000);');
    expect(lineWithPort(folder, 3_000, 'node src/server.js')?.file).toBe('src/server.js');
  });
});

describe('sources', () => {
  it('do not contain files that cannot be read', () => {
    const place = mkdtempSync(join(folder, 'sources-'));
    for (const name of ['a.js', 'b.js']) writeFileSync(join(place, name), name);
    const found = sourcesIn(place);
    const first = found.next().value?.file ?? '';
    rmSync(join(place, first === 'a.js' ? 'b.js' : 'a.js'));
    expect(found.next().done).toBe(true);
  });
});

describe('exits', () => {
  it('are explained by an error in the log, and not by the output after the restart', () => {
    const started = 'listening on 20001';
    const crash = [started, "      throw new Error('x');", 'Error: no database', '    at main.js:3', 'Node.js v24.1.0'];
    expect(causeIn([...crash, started], true)).toBe('Error: no database');
    expect(causeIn([started, 'psycopg2.OperationalError: refused'], false)).toBe('psycopg2.OperationalError: refused');
    expect(causeIn([started, 'out of memory'], false)).toBe('out of memory');
    expect(causeIn([started, 'out of memory', started], true)).toBe('');
  });
});

it('names the cores if many nodes start slowly, but not if the service fails', () => {
  expect(crowdedHint({ exits: 0 }, 60, 2)).toContain('only 2 cores for 60 nodes. Use fewer --nodes');
  expect(crowdedHint({ exits: 3 }, 60, 2)).toBeNull();
  expect(crowdedHint({ exits: 0 }, 12, 2)).toBeNull();
});

describe('required resources', () => {
  it('are those of the cluster and its listeners, but not those that they only name', () => {
    const types = {
      Slots: 'Custom::SynktiSlots',
      Group: 'AWS::ElasticLoadBalancingV2::TargetGroup',
      Listener: 'AWS::ElasticLoadBalancingV2::Listener',
      Certificate: 'AWS::CertificateManager::Certificate',
      OtherGroup: 'AWS::ElasticLoadBalancingV2::TargetGroup',
      OtherListener: 'AWS::ElasticLoadBalancingV2::Listener',
      Table: 'AWS::DynamoDB::Table',
    };
    const needs = { Slots: ['Group'], Listener: ['Group', 'Certificate'], OtherListener: ['OtherGroup'] };
    const resources = new Map(Object.entries(types).map(([id, Type]) => [id, { Type }]));
    const graph = new Map(Object.entries(needs).map(([id, ids]) => [id, new Set(ids)]));
    expect([...requiredResources(resources, graph)].sort()).toEqual(['Group', 'Listener', 'Slots']);
  });
});

it('leaves the words of a command alone, and refuses a port that the shell has emptied', () => {
  const wordsOf = (text: string) => readProgram(`sh ${text}`, '--workload', null, null).slice(1);
  expect(wordsOf('app:app --reuse-port --host')).toEqual(['app:app', '--reuse-port', '--host']);
  expect(wordsOf('--port 80')).toEqual(['--port', '80']);
  for (const text of ['--port', '--port --fast', '--http-port=', '-b 0.0.0.0:', '--bind=localhost:'])
    expect(() => wordsOf(text)).toThrow(/no port after .* single quotes/);
});
