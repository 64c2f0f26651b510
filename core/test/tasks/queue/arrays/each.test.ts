import { readSubmission, submissionOf } from '@synkti/jobs/submit';
import { describe, expect, it } from 'vitest';
import { parseGate, specAt } from '../../../../tasks/gates/gate.ts';
import { planGates } from '../../../../tasks/gates/plan.ts';
import { arrayMemberSpec, arrayParts, countInOpenKey, parseArrayPart } from '../../../../tasks/queue/arrays/arrays.ts';
import { taskValues, valuesText } from '../../../../tasks/queue/arrays/each.ts';
import { parseTaskSpec } from '../../../../tasks/queue/parse.ts';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';

const EACH = { LR: [0.1, '1e-3'], SEED: ['1', '2', '3'] };

/** Returns the specs that a node builds from the stored parts. */
function membersOf(fields: object): TaskSpec[] {
  const { tasks, arrays } = submissionOf([{ id: 's', command: ['true'], ...fields }]);
  return [...arrayParts(tasks[0] as TaskSpec, arrays.get('s') ?? [])].flatMap(([key, written]) => {
    const part = parseArrayPart(JSON.stringify(written));
    if (!part.ok) throw new Error(part.error);
    return part.value.open.map((index) => arrayMemberSpec(part.value, `s-${index}`, key));
  });
}

const linesOf = (fields: object): string[] =>
  membersOf(fields).map((one) => `${one.id} ${valuesText(taskValues(one))}`);

describe('a sweep', () => {
  it('has the combinations in the order of nested loops', () => {
    const loops = EACH.LR.flatMap((rate) => EACH.SEED.map((seed) => ({ LR: String(rate), SEED: seed })));
    expect(membersOf({ each: EACH, env: { A: 'a' } }).map(({ environment }) => environment)).toEqual(
      loops.map((values, index) => ({ A: 'a', ...values, SYNKTI_ARRAY_INDEX: String(index) })),
    );
  });

  it.each([
    ['A=1,2,', 'an empty value'],
    ['A=1, 2', 'the value " 2"'],
    ['A=x,x', 'a value twice'],
    ['A=1-3', 'Ranges are not expanded'],
    ['A=1-3,4-6', null],
  ])('notes a probable slip in --each %s', (text, note) => {
    const { notes } = readSubmission([], ['true'], { each: [text] });
    expect([...notes]).toEqual(note === null ? [] : [expect.stringContaining(note)]);
  });

  it('explains the arguments that a shell makes of SEED={1..3}', () => {
    expect(() => readSubmission(['SEED=2', 'SEED=3'], ['true'], { each: ['SEED=1'] })).toThrow('by commas');
  });

  it('stores only its own values with each task, and is not for older nodes', () => {
    const member = membersOf({ each: EACH })[4];
    expect(member).toMatchObject({ format: 2, requires: ['each'] });
    expect(member?.each).toEqual({ LR: ['1e-3'], SEED: ['2'] });
    expect(parseTaskSpec(JSON.stringify(member))).toEqual({ ok: true, value: member });
  });

  it('keeps the indexes of the combinations that "array" selects', () => {
    expect(linesOf({ each: EACH, array: '1,5' })).toEqual(['s-1 LR=0.1 SEED=2', 's-5 LR=1e-3 SEED=3']);
    expect(membersOf({ each: EACH, array: '%2' }).map(({ maxRunning }) => maxRunning)).toEqual(Array(6).fill(2));
  });

  it('takes names that objects inherit', () => {
    const each = JSON.parse('{"__proto__": ["a"], "constructor": ["b", "c"]}');
    expect(linesOf({ each })).toEqual(['s-0 __proto__=a constructor=b', 's-1 __proto__=a constructor=c']);
  });

  const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
  const ARN = 'arn:aws:secretsmanager:eu-west-1:123456789012:secret:token-AbCdEf';
  it.each<[object, string]>([
    [{ each: { A: [] } }, '"each.A" must be a list such as'],
    [{ each: { A: '1,2' } }, '"each.A" must be a list such as'],
    [{ each: { A: [null] } }, '"each.A[0]" must be text'],
    [{ each: { A: [2 ** 63] } }, 'Put it in quotes'],
    [{ each: { 'a-b': [1] } }, 'not a valid variable name'],
    [{ each: { SYNKTI_RUN: [1] } }, 'the agent sets "SYNKTI_RUN"'],
    [{ each: EACH, env: { LR: '1' } }, '"each" and "env" both set LR'],
    [{ each: EACH, secrets: { LR: ARN } }, '"each" and "secrets" both set LR'],
    [{ each: EACH, count: 2 }, 'Use one'],
    [{ each: EACH, array: '0-6' }, 'whose last index is 5, not 6'],
    [{ array: '%2' }, 'needs a range before the %'],
    [{ each: { A: range(400), B: range(251) } }, 'more than 100000 combinations'],
    [{ each: { A: Array(3).fill('x'.repeat(30_000)) } }, '"each" is too long'],
    [{ each: Object.fromEntries(range(200).map((n) => [`V${n}`, [1]])) }, 'an array adds SYNKTI_ARRAY_INDEX'],
  ])('is refused with the reason: %#', (fields, problem) => {
    expect(() => membersOf(fields)).toThrow(problem);
  });

  it('shares one batch among its retried tasks, which keep their values', () => {
    const members = membersOf({ each: { A: range(40), B: range(50) }, array: '%5' });
    const retried = members.map(({ array: _, ...spec }) => ({ ...spec, run: 2 }));
    const plan = planGates(retried, { arrays: new Map(), known: new Map() });
    const gate = parseGate(JSON.stringify(plan.ok && plan.value.gates[0]));
    const [batch, ...others] = gate.ok ? gate.value.batches : [];
    expect(others).toEqual([]);
    for (const index of [0, 77, 1_999])
      expect(batch && specAt('key', batch, index)).toMatchObject(retried[index] ?? {});
  });
});

describe('--each', () => {
  const eachOf = (...each: string[]) => readSubmission([], ['true'], { each }).tasks[0]?.each;

  it('splits only at commas without a backslash', () => {
    expect(eachOf('A=a b,"c",d=e,,f\\,g,C:\\h', 'B=1')).toEqual({
      A: ['a b', '"c"', 'd=e', '', 'f,g', 'C:\\h'],
      B: ['1'],
    });
  });

  it.each([
    [['A'], 'Use NAME=VALUE'],
    [['A='], 'Use NAME=VALUE'],
    [['A=1', 'A=2'], '"A" twice'],
  ])('refuses %j', (texts, problem) => {
    expect(() => eachOf(...texts)).toThrow(problem);
  });
});

it('shows values in one line', () => {
  expect(valuesText({ A: '0.1', B: 'a b', C: '', D: 'x\ny' })).toBe('A=0.1 B="a b" C="" D="x\\ny"');
});

describe('an array with gaps', () => {
  it('has keys from which the reconciler counts its tasks exactly', () => {
    const keys = new Set(membersOf({ array: '1,90,200-202' }).map(({ array = '' }) => array));
    expect([...keys].map(countInOpenKey)).toEqual([1, 1, 3]);
  });

  it('stays in few objects if it has many gaps', () => {
    expect(new Set(membersOf({ array: '0-1999:2' }).map(({ array }) => array)).size).toBe(2);
  });

  it('is refused as an input if nodes could not read the list of its indexes', () => {
    const lines = [
      { id: 'a', array: '0-39999:2', output: 'out' },
      { id: 'b', data: 'task:a' },
    ];
    const { tasks, arrays } = submissionOf(lines.map((line) => ({ command: ['true'], ...line })));
    const problem = expect.stringContaining('too many gaps');
    expect(planGates(tasks, { arrays, known: new Map() })).toEqual({ ok: false, error: { index: 1, problem } });
  });
});
