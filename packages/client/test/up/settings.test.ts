import { expect, it } from 'vitest';
import { namedSettings, type SettingFlags, upCommand } from '../../src/up/settings.ts';
import { refuseSpacedList } from '../../src/up/team-settings.ts';

const buckets = (count: number) => Array.from({ length: count }, (_, index) => `data${index}`).join();

it.each<[SettingFlags, string]>([
  [{ readBucket: 's3://two/, one,arn:aws:s3:::two' }, '--read-bucket one,two'],
  [{ readBucket: buckets(10) }, `--read-bucket ${buckets(10)}`],
  [{ writeBucket: 'None', secret: 'B,A' }, '--write-bucket none --secret A,B'],
  [{ subnets: 'subnet-0000000b\tsubnet-0000000a\n' }, '--subnets subnet-0000000a,subnet-0000000b'],
  [{ tag: 'b=c=d,Cost Center = Mu\u0308nchen,Names=x' }, "--tag 'Cost Center=München,Names=x,b=c=d'"],
  [{ permissionsBoundary: 'None', volumeKey: 'alias/ebs' }, '--permissions-boundary none --volume-key alias/ebs'],
  [{ idleTimeout: '1h30m' }, '--idle-timeout 90m'],
  [{ idleTimeout: '0m' }, '--idle-timeout 0s'],
  [{ idleTimeout: 'Default' }, '--idle-timeout default'],
  [{ systemPackages: 'libpq-devel gcc-c++' }, '--system-packages gcc-c++,libpq-devel'],
])('reads %j', (flags, text) => {
  expect(upCommand('lab', namedSettings(flags, 'lab'))).toBe(`synkti up --cluster lab ${text}`);
});

it.each<[SettingFlags, string | RegExp]>([
  [{ readBucket: '' }, '--read-bucket is empty'],
  [{ readBucket: 'none,data' }, 'cannot combine'],
  [{ readBucket: 's3://data/images' }, 'use "data" instead of "data/images"'],
  [{ readBucket: buckets(11) }, 'at most 10'],
  [{ writeBucket: 'data*' }, 'the name of an S3 bucket'],
  [{ policy: 'AmazonS3FullAccess' }, 'the ARN of a managed policy'],
  [{ subnets: 'vpc-0000000a' }, 'subnet IDs'],
  [{ tag: 'team' }, 'KEY=VALUE'],
  [{ tag: 'team=R&D' }, 'KEY=VALUE'],
  [{ tag: 'synkti:cluster=other' }, 'reserved'],
  [{ tag: 'Name=a' }, 'reserved'],
  [{ tag: 'team=a,Team=b' }, 'twice'],
  [{ systemPackages: 'ffmpeg' }, '--with conda:ffmpeg'],
  [{ systemPackages: 'libpq-dev' }, 'a Debian name'],
  [{ systemPackages: 'libsm6' }, 'a Debian name'],
  [{ permissionsBoundary: '' }, 'the name or the ARN'],
  [{ idleTimeout: '30' }, 'with a unit'],
  [{ idleTimeout: '25h' }, 'from 0s to 24h'],
  [{ idleTimeout: '1500ms' }, 'whole seconds'],
  [{ idleTimeout: '' }, 'such as 30m'],
  [{ volumeKey: 'ebs' }, 'such as alias/ebs'],
  [{ systemPackages: 'a;b' }, 'package names'],
  [{ secret: 'TOKEN=planted' }, /^(?!.*planted).*secrets set NAME --cluster lab$/s],
  [{ secret: 'SYNKTI_PYTHON' }, 'cannot start with SYNKTI_'],
])('refuses %j', (flags, message) => expect(() => namedSettings(flags, 'lab')).toThrow(message));

it('does not take the second value of a list for the name of a cluster', () => {
  const check = (line: string) => () => refuseSpacedList(line.split(' '));
  for (const line of ['up --read-bucket a b', 'up --secret=A b -y']) expect(check(line)).toThrow('with commas');
  for (const line of ['up lab --tag a=b', 'up --tag=a=b -y lab', 'up --gpus L4 lab']) expect(check(line)).not.toThrow();
});
