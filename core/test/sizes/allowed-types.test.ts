import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { selectTypes } from '../../fallback/stack.ts';
import {
  type CandidateType,
  chooseTypes,
  readTypeRequirements,
  type TypeRequirements,
} from '../../sizes/allowed-types.ts';
import { monoMs } from '../../time.ts';
import { ok, play } from '../fallback/play.ts';
import { failure } from '../fixtures.ts';

const REQUIREMENTS = {
  architecture: 'x86_64',
  vCpus: { min: 2, max: 8 },
  memoryMiB: { min: 4096 },
  accelerators: { max: 0 },
  zones: ['eu-west-1a', 'eu-west-1b'],
  most: 3,
};

function requirements(more: object = {}): TypeRequirements {
  const parsed = readTypeRequirements(JSON.stringify({ ...REQUIREMENTS, ...more }));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

const facts = (instanceType: string, vCpus: number, more: Partial<CandidateType> = {}): CandidateType => ({
  instanceType,
  vCpus,
  memoryMiB: vCpus * 4096,
  accelerators: 0,
  spot: true,
  zones: ['eu-west-1a'],
  ...more,
});

describe('requirements in the template', () => {
  it('have defaults', () => {
    expect(requirements()).toMatchObject({
      vCpus: { min: 2, max: 8 },
      memoryMiB: { min: 4096, max: null },
      accelerators: { min: 0, max: 0 },
      burstable: 'excluded',
      generations: [],
      acceleratorMemoryCeilingMiB: null,
      excluded: [],
    });
  });

  it.each([
    [{ architecture: 'mips' }, /Requirements.architecture must be one of x86_64, arm64/],
    [{ vCpus: { min: 8, max: 2 } }, /Requirements.vCpus has a maximum of 2, below its minimum of 8/],
    [{ most: 21 }, /most must be a whole number from 1 to 20/],
    [{ zones: [] }, /zones must be a list of 1/],
    [{ excluded: ['m5 *'] }, /excluded\[0\] must be letters/],
  ])('are rejected: %j', (change, says) => {
    const parsed = readTypeRequirements(JSON.stringify({ ...REQUIREMENTS, ...change }));
    expect(parsed.ok ? '' : parsed.error).toMatch(says);
  });
});

describe('the selection', () => {
  it('prefers the smallest types by accelerators, vCPUs, memory, and name', () => {
    const chosen = chooseTypes(requirements(), [
      facts('m7i.2xlarge', 8),
      facts('m7i.large', 2),
      facts('r7i.large', 2, { memoryMiB: 16_384 }),
      facts('m6i.large', 2),
      facts('g5.small', 1, { accelerators: 1 }),
      facts('c7i.xlarge', 4),
    ]);
    expect(chosen).toEqual(['m6i.large', 'm7i.large', 'r7i.large']);
  });

  it('contains only types with spot capacity in a zone of the cluster', () => {
    const gone = [facts('a1.large', 2, { spot: false }), facts('a2.large', 2, { zones: ['eu-west-1c'] })];
    expect(chooseTypes(requirements(), gone)).toEqual([]);
  });

  it('does not depend on the order in the response of EC2', () => {
    const anyFacts = fc.record({
      size: fc.integer({ min: 1, max: 4 }),
      accelerators: fc.integer({ min: 0, max: 2 }),
      spot: fc.boolean(),
    });
    fc.assert(
      fc.property(fc.array(anyFacts, { maxLength: 30 }), fc.integer({ min: 1, max: 20 }), (all, most) => {
        const types = all.map(({ size, ...rest }, i) => facts(`t${i}.x`, size, rest));
        const chosen = chooseTypes(requirements({ most }), types);
        expect(chooseTypes(requirements({ most }), types.toReversed())).toEqual(chosen);
        expect(chosen.length).toBe(Math.min(most, types.filter(({ spot }) => spot).length));
      }),
    );
  });
});

describe('the request to EC2', () => {
  const denied = failure('configuration', 'UnauthorizedOperation');
  const options = { untilMs: monoMs(300_000), configRetryMs: 90_000 };
  const select = (found: readonly CandidateType[], wanted = requirements()) =>
    play(selectTypes(wanted, options), () => ok(found)).result;

  it('is repeated until new permissions are effective', () => {
    let tries = 0;
    const { result, ops } = play(selectTypes(requirements(), options), () =>
      ++tries < 3 ? denied : ok([facts('m7i.large', 2)]),
    );
    expect(ops).toEqual(new Array(3).fill('findInstanceTypes'));
    expect(result.reason).toBe('Selected 1 of 1 matching type: m7i.large.');
  });

  it('fails when the permissions stay missing', () => {
    const { result, tookMs } = play(selectTypes(requirements(), options), () => denied);
    expect(result).toMatchObject({ status: 'FAILED', reason: expect.stringMatching(/UnauthorizedOperation/) });
    expect(tookMs).toBeGreaterThanOrEqual(90_000);
    expect(tookMs).toBeLessThan(95_000);
  });

  it('reports that no type has enough GPU memory for the model', () => {
    const needs = requirements({ accelerators: { min: 1 }, acceleratorMemoryMiB: 3_000_000 });
    expect(select([], needs).reason).toMatch(
      /No instance type in the Region .* needs 2930 GiB of GPU memory \(gpuMemory\). Use a smaller or quantized model/,
    );
  });

  it('reports whether the requirements or the zones exclude all types', () => {
    expect(select([]).reason).toMatch(/No instance type in the Region meets/);
    const onDemand = ['a.b', 'a.c', 'a.d', 'a.e'].map((type) => facts(type, 2, { spot: false }));
    expect(select(onDemand).reason).toMatch(/4 instance types .* none .* spot capacity/);
    expect(select([...onDemand, facts('c.d', 2), facts('a.f', 2)])).toEqual({
      status: 'SUCCESS',
      reason: 'Selected 2 of 6 matching types: a.f, c.d.',
      data: { InstanceTypes: '["a.f","c.d"]', Names: 'a.f,c.d' },
    });
  });
});

it.each([
  ['the smallest number that three types have', [1, 1, 1, 4, 4, 4, 4], 1],
  ['a larger number if few types have the smallest', [2, 4, 4, 4, 8, 8, 8, 8], 4],
  ['the most common number if all are rare', [2, 4, 4, 8, 8], 4],
])('selects only types with %s of accelerators', (_, counts, expected) => {
  const all = counts.map((accelerators, i) => facts(`g${accelerators}.${i}`, 4, { accelerators }));
  const same = all.filter(({ accelerators }) => accelerators === expected).map(({ instanceType }) => instanceType);
  expect(chooseTypes(requirements({ most: 12, sameAccelerators: true }), all)).toEqual(same);
  expect(chooseTypes(requirements({ most: 12 }), all)).toHaveLength(counts.length);
});

describe('the ceiling for GPU memory', () => {
  const gpus = (name: string, count: number, gib: number) =>
    facts(name, 4, { accelerators: count, gpuMemoryMiB: gib * 1024 });
  const all = [gpus('g5.xlarge', 1, 22), gpus('g7e.2xlarge', 1, 96), gpus('p4d.24xlarge', 8, 320)];
  const limited = requirements({ acceleratorMemoryCeilingMiB: 96 * 1024 });

  it('leaves out larger types, even if no other remains', () => {
    expect(chooseTypes(limited, all, ['g5.xlarge'])).toEqual(['g5.xlarge', 'g7e.2xlarge']);
    expect(chooseTypes(limited, all.slice(2))).toEqual([]);
  });

  it('lets a cluster keep the larger types that it runs', () => {
    expect(chooseTypes(limited, all, ['p4d.24xlarge'])).toEqual(['p4d.24xlarge']);
  });
});
