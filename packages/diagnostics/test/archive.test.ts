import { unzip } from '@synkti/aws/zip';
import { describe, expect, it } from 'vitest';
import { zipArchive } from '../src/archive/archive.ts';
import { denialsIn } from '../src/archive/denials.ts';
import { hasSafeReason, masked, safeConsoleLine, safeFields, safeLogLine } from '../src/archive/safe-fields.ts';

const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

describe('the safe fields', () => {
  it('of a spec have no command, variable, or secret, even if a variable has the name of a safe field', () => {
    const environment = { name: 'hunter2', PIN: 1234 };
    const workload = { name: 'web', kind: 'process', port: 80, command: ['serve'], args: ['-p'], environment };
    const spec = { cluster: 'web', desired: 2, workloads: [{ ...workload, secrets: { A: 'arn' } }], later: 'text' };
    expect(plain(safeFields(spec))).toEqual({
      cluster: 'web',
      desired: 2,
      workloads: [{ name: 'web', kind: 'process', port: 80 }],
    });
  });

  it('of a log line include a message only where it comes from AWS', () => {
    const line = (code: string) =>
      plain(safeLogLine(JSON.stringify({ level: 'warn', code, message: 'a b', why: 'c', output: 'd', error: 'e f' })));
    const hidden = { level: 'warn', message: '[withheld]', why: '[withheld]', error: '[withheld]' };
    expect(line('provisioning-failed')).toEqual({ ...hidden, code: 'provisioning-failed', message: 'a b' });
    expect(line('workload-not-healthy')).toEqual({ ...hidden, code: 'workload-not-healthy' });
  });

  it('of an explanation are the known phrases of its first line', () => {
    const reason = 'The workload hunter2 exited 4 times in a row: the process exited with code 3.\nstatus 500 hunter2';
    expect(safeFields({ reason, log: [reason] })).toEqual({
      reason: '[withheld] ... exited 4 times in a row ... exited with code 3',
    });
  });

  it.each(['Traceback', '{"level":"info","message":"Hello, world"}', '{"code":"serving"}', '[1]'])(
    'leave out the foreign line %s',
    (line) => expect(safeLogLine(line)).toBeUndefined(),
  );

  it.each([
    ['The agent failed: Unexpected token, "hunter2" is not valid JSON', 'The agent failed: [withheld]'],
    ['The agent cannot start: hunter2 {a} AccessDenied', 'The agent cannot start: [withheld] ... AccessDenied'],
    [
      'The agent failed: {"level":"error","stack":"hunter2","code":"agent-crashed"}',
      'The agent failed: {"level":"error","code":"agent-crashed"}',
    ],
  ])('of a console and of the event that quotes it lack the message in: %s', (line, wanted) => {
    expect(safeConsoleLine(`[ 9.1] synkti: ${line}\n`)).toBe(`${wanted}\n`);
    const event = safeFields({ reason: `The node i-1 reported: "${line}".` }, new Set(['reason']));
    expect(event).toEqual({
      reason: expect.stringMatching(/^The node i-1 reported: "The agent [a-z ]+: \[withheld\]/),
    });
    expect(JSON.stringify(event)).not.toContain('hunter2');
  });

  it("include CloudFormation's reason only if it cannot quote a user", () => {
    const types = ['AWS::IAM::Role', 'Custom::SynktiSlots', 'Custom::SynktiProof', 'AWS::SSM::Parameter'];
    const others = ['AWS::Lambda::Function', 'AWS::EC2::LaunchTemplate', 'AWS::RDS::DBInstance'];
    expect([...types, ...others].filter(hasSafeReason)).toEqual(['AWS::IAM::Role', 'Custom::SynktiSlots']);
  });
});

it.each([
  ['arn:aws:iam::111122223333:role/a', 'arn:aws:iam::ACCOUNT:role/a'],
  ['111122223333.dkr.ecr.eu-west-1.amazonaws.com/a@sha256:ab', 'ACCOUNT.dkr.ecr.eu-west-1.amazonaws.com/a@sha256:ab'],
  ['cdk-hnb659fds-assets-111122223333-us-east-1', 'cdk-hnb659fds-assets-ACCOUNT-us-east-1'],
  ['logs.111122223333.example', 'logs.ACCOUNT.example'],
  ['at 1799089554928, 0.111122223333', 'at 1799089554928, 0.111122223333'],
  ['https://me:p@ss@index.example/simple', 'https://***@index.example/simple'],
  ['get https://b.example/k?X-Amz-Signature=1 failed', 'get https://b.example/k?*** failed'],
  ['assumed-role/Admin/some.one@example.com is', 'assumed-role/Admin/NAME is'],
  ['arn:aws:sts::1:assumed-role/Admin/jane.doe.', 'arn:aws:sts::1:assumed-role/Admin/NAME.'],
  ['arn:aws:iam::1:user/staff/jane, or', 'arn:aws:iam::1:user/NAME, or'],
  ['arn:aws:sts::1:federated-user/jane', 'arn:aws:sts::1:federated-user/NAME'],
  ['arn:aws:sts::1:assumed-role/Node/i-0abc is', 'arn:aws:sts::1:assumed-role/Node/i-0abc is'],
  ['ask jane@example.com', 'ask EMAIL'],
])('masks %s', (text, wanted) => expect(masked(text)).toBe(wanted));

it('masks each file of an archive, and keeps its JSON valid', () => {
  const text = 'https://a:b@c.example/?d="111122223333"';
  const files = unzip(zipArchive({ 'a.json': { text }, 'b.jsonl': [{ text }, text], 'c.txt': text }));
  expect(files.filter(({ bytes }) => /a:b|111122223333/.test(String(bytes)))).toEqual([]);
  expect(JSON.parse(String(files[0]?.bytes))).toEqual({ text: masked(text) });
});

it("finds denied calls in AWS's words and in ours", () => {
  const text = `User: arn:aws:sts::1:assumed-role/Node/i-1 is not authorized to perform: ec2:CreateFleet on resource: x.
    arn:aws:iam::1:user/me may not call fis:StartExperiment. These credentials may not call s3:GetObject on y.`;
  expect(denialsIn(text)).toEqual([
    { action: 'ec2:CreateFleet', caller: 'Node' },
    { action: 'fis:StartExperiment', caller: null },
    { action: 's3:GetObject', caller: null },
  ]);
});
