import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { assetsToPublish } from '../../src/cloudformation/assets.ts';
import { parseReference, resolveDynamic } from '../../src/cloudformation/dynamic.ts';
import { newName } from '../../src/cloudformation/forms.ts';
import { parameterValues } from '../../src/cloudformation/parameters.ts';
import { Props } from '../../src/cloudformation/props.ts';
import { parseTemplate } from '../../src/cloudformation/template.ts';
import { secretStringOf } from '../../src/cloudformation/types/storage.ts';

const values = async (parameters: object, given: Record<string, string> = {}) =>
  parameterValues(
    parseTemplate({ Parameters: parameters, Resources: {} }),
    given,
    (name) => (name === '/mine' ? 'stored' : null),
    { region: 'eu-west-1', accountId: '123456789012' },
  );

describe('parameters', () => {
  test('are converted to their types', async () => {
    const { values: found, notes } = await values(
      {
        Text: { Type: 'String', Default: 'x' },
        List: { Type: 'CommaDelimitedList', Default: 'a, b' },
        Ids: { Type: 'List<AWS::EC2::Subnet::Id>' },
        Mine: { Type: 'AWS::SSM::Parameter::Value<String>', Default: '/mine' },
        Image: { Type: 'AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>', Default: '/aws/service/ami-x' },
        Bootstrap: { Type: 'AWS::SSM::Parameter::Value<String>', Default: '/cdk-bootstrap/hnb659fds/version' },
      },
      { Ids: 'subnet-1,subnet-2', Text: 'y' },
    );
    expect(found.get('Text')).toBe('y');
    expect(found.get('List')).toEqual(['a', 'b']);
    expect(found.get('Ids')).toEqual(['subnet-1', 'subnet-2']);
    expect(found.get('Mine')).toBe('stored');
    expect(found.get('Image')).toMatch(/^ami-[0-9a-f]{17}$/);
    expect(notes).toHaveLength(1);
  });

  test.each([
    [{ A: { Type: 'String' } }, {}, /A has no default/],
    [{}, { B: '1' }, /no parameter B/],
    [{ A: { Type: 'Number' } }, { A: 'x' }, /must be a number/],
    [{ A: { Type: 'Number', MaxValue: 3 } }, { A: '4' }, /from any to 3/],
    [{ A: { Type: 'String', AllowedValues: ['a', 'b'] } }, { A: 'c' }, /one of a, b/],
    [{ A: { Type: 'String', AllowedPattern: '[a-z]+' } }, { A: 'aB' }, /must match/],
    [{ A: { Type: 'String', MinLength: 3, ConstraintDescription: 'is too short' } }, { A: 'ab' }, /A is too short/],
  ])('%j with %j is rejected', async (parameters, given, why) => {
    await expect(values(parameters, given as Record<string, string>)).rejects.toThrow(why);
  });
});

describe('dynamic references', () => {
  test('are parsed', () => {
    expect(parseReference('ssm:/a/b:3')).toEqual({ service: 'ssm', name: '/a/b', version: '3' });
    const arn = 'arn:aws:secretsmanager:us-east-1:123456789012:secret:name-AbCdEf';
    const secret = { service: 'secretsmanager', secretId: arn, key: 'user', stage: null, versionId: null };
    expect(parseReference(`secretsmanager:${arn}:SecretString:user::`)).toEqual(secret);
    expect(parseReference('secretsmanager:name')).toEqual({ ...secret, secretId: 'name', key: null });
    for (const wrong of ['s3:x', 'ssm', 'ssm:a:1:2', 'secretsmanager:x:SecretBinary']) {
      expect(() => parseReference(wrong)).toThrow(/not a dynamic reference/);
    }
  });

  test('are replaced everywhere', () => {
    const found = resolveDynamic({ a: ['x{{resolve:ssm:/p}}y{{resolve:ssm:/p}}'], b: 1 }, () => '$&');
    expect(found).toEqual({ a: ['x$&y$&'], b: 1 });
  });
});

test('the code of functions is not uploaded unless another resource uses it', () => {
  const asset = (key: string) => ({ bucket: 'assets', key, source: '/x', packaging: 'zip' as const });
  const code = (S3Key: string) => ({ Type: 'AWS::Lambda::Function', Properties: { Code: { S3Key } } });
  const other = { Type: 'Custom::Copy', Properties: { From: ['shared.zip', 'site.zip'] } };
  const template = parseTemplate({ Resources: { A: code('a.zip'), B: code('shared.zip'), Other: other } });
  const published = assetsToPublish([asset('a.zip'), asset('shared.zip'), asset('site.zip')], template);
  expect(published.map(({ key }) => key)).toEqual(['shared.zip', 'site.zip']);
});

describe('names', () => {
  test('are valid for all names of stacks and resources', () => {
    const name = fc.stringMatching(/^[A-Za-z][A-Za-z0-9-]{0,127}$/);
    fc.assert(
      fc.property(
        name,
        fc.stringMatching(/^[A-Za-z0-9]{1,255}$/),
        fc.constantFrom(32, 63, 64, 128),
        (stack, id, max) => {
          const made = newName({ logicalId: id, type: 'A::B::C' }, { name: stack }, '0123456789ab', max);
          expect(made.length).toBeLessThanOrEqual(max);
          expect(made).toMatch(/^[A-Za-z].*-0123456789ab$/);
        },
      ),
    );
  });
});

describe('properties', () => {
  const props = (all: Record<string, never> | object) => new Props(all as Props['all'], 'R (T)', 'R');

  test('accept strings for numbers and Boolean values', () => {
    const read = props({ a: '80', b: 'True', c: 5 });
    expect([read.number('a'), read.boolean('b'), read.text('c')]).toEqual([80, true, '5']);
    expect(read.ignored([])).toEqual([]);
  });

  test('report unread properties, also nested ones', () => {
    const read = props({ known: 1, inner: { known: 1, odd: 2 } });
    read.number('known');
    read.struct('inner').number('known');
    expect(read.ignored([])).toEqual(['odd']);
  });

  test('report wrong types', () => {
    expect(() => props({ a: 'x' }).number('a')).toThrow('R (T): a must be a number.');
    expect(() => props({ a: [] }).struct('a')).toThrow('a must be an object');
    expect(() => props({}).required('a')).toThrow('a is required');
  });
});

describe('generated secrets', () => {
  const generate = (rules: object, seed = 1): string => {
    let state = seed;
    return secretStringOf(new Props(rules as Props['all'], 'S', 'S'), (below) => {
      state = (state * 48_271) % 2_147_483_647;
      return state % below;
    });
  };

  test('contain 43 letters and digits in the given key of a template', () => {
    const rules = {
      SecretStringTemplate: '{}',
      GenerateStringKey: 'primary',
      PasswordLength: 43,
      ExcludePunctuation: true,
      RequireEachIncludedType: false,
    };
    expect(JSON.parse(generate(rules)).primary).toMatch(/^[A-Za-z0-9]{43}$/);
  });

  test('contain every required type of character, and no others', () => {
    fc.assert(
      fc.property(fc.integer({ min: 4, max: 60 }), fc.integer({ min: 1, max: 1e6 }), (length, seed) => {
        const text = generate({ PasswordLength: length, ExcludeCharacters: 'abc"' }, seed);
        expect(text).toHaveLength(length);
        for (const kind of [/[a-z]/, /[A-Z]/, /[0-9]/, /[^A-Za-z0-9]/]) expect(text).toMatch(kind);
        expect(text).not.toMatch(/[abc" ]/);
      }),
    );
    expect(() => generate({ PasswordLength: 2 })).toThrow(/Cannot generate/);
  });
});
