import { expect, it, onTestFinished } from 'vitest';
import { invariant, mustExist, onBrokenInvariant, throwOnBrokenInvariants } from '../invariant.ts';

it('fails a test at the broken invariant', () => {
  expect(() => invariant(false, 'A slot has one holder.')).toThrow('Broken invariant: A slot has one holder.');
  expect(() => mustExist(null, 'A holder has a lease.')).toThrow('A holder has a lease.');
  expect([invariant(true, 'It holds.'), mustExist(0, 'Zero exists.')]).toEqual([true, true]);
});

it('reports a broken invariant once on a node, and lets the caller continue', () => {
  const reports: string[] = [];
  throwOnBrokenInvariants(false);
  onBrokenInvariant((statement) => reports.push(statement));
  onTestFinished(() => throwOnBrokenInvariants());

  expect([invariant(false, 'First.'), invariant(false, 'First.'), mustExist(undefined, 'Second.')]).not.toContain(true);
  expect(reports).toEqual(['First.', 'Second.']);
});
