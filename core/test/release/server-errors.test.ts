import { describe, expect, it } from 'vitest';
import { type Counts, type ErrorFacts, failsMost, judgeErrors, sharesText } from '../../release/server-errors.ts';

/** One minute for each number of errors. */
const of = (requests: number, ...errors: number[]): Counts[] => errors.map((one) => ({ requests, errors: one }));
const steady = (requests: number, errors: number, minutes = 7): Counts[] =>
  of(requests, ...Array(minutes).fill(errors));

const judge = (facts: Partial<ErrorFacts>) =>
  judgeErrors({
    minutes: [],
    before: steady(300, 0),
    between: [],
    followsRejected: false,
    portion: 1,
    nodes: 4,
    attractsRequests: false,
    sparedMinutes: 1,
    isFinal: true,
    ...facts,
  });

type Row = readonly [string, Partial<ErrorFacts>, string];
const OUTAGE = steady(300, 300);
const USUAL = { requests: 1_800, errors: 180 };

describe('a version that serves alone', () => {
  it.each<Row>([
    ['no errors', { minutes: steady(300, 0) }, 'passes'],
    ['4%', { minutes: steady(3_000, 120) }, 'passes'],
    ['7% to the end', { minutes: steady(300, 21) }, 'fails'],
    ['7% so far', { minutes: steady(300, 21, 3), isFinal: false }, 'unclear'],
    ['one minute of 100%', { minutes: of(300, 300), isFinal: false }, 'unclear'],
    ['two minutes of 100%', { minutes: of(300, 300, 300), isFinal: false }, 'fails'],
    ['errors that begin late', { minutes: [...steady(300, 0, 60), ...of(300, 90, 90)] }, 'fails'],
    ['errors in every other minute', { minutes: of(300, 150, 0, 150), isFinal: false }, 'fails'],
    ['all of one request per minute', { minutes: steady(1, 1) }, 'fails'],
    ['three stray errors in a quiet service', { minutes: of(4, 1, 0, 1, 0, 1, 0, 0) }, 'passes'],
    ['two requests that both fail', { minutes: of(1, 1, 1) }, 'unclear'],
    ['no requests', { minutes: steady(0, 0) }, 'unclear'],
    ['one bad minute', { minutes: of(300, 0, 0, 300, 0, 0) }, 'passes'],
    ['a crash across two minutes', { minutes: of(3_000, 250, 250, 0, 0), nodes: 2 }, 'passes'],
    ['a lost zone without responses', { minutes: of(3_000, 900, 900, 0), nodes: 30, sparedMinutes: 2 }, 'passes'],
    ['three minutes without responses', { minutes: of(300, 90, 90, 90), sparedMinutes: 2 }, 'fails'],
    ['100% from zero nodes', { minutes: OUTAGE, before: steady(0, 0) }, 'fails'],
    ['30% after 100%', { minutes: steady(300, 90), before: OUTAGE, between: of(300, 250, 190, 120) }, 'improved'],
    ['100% after 20%', { minutes: OUTAGE, before: steady(300, 60) }, 'fails'],
    ['100% after 100%', { minutes: OUTAGE, before: OUTAGE }, 'fails'],
    ['a few requests of 100% after 100%', { minutes: steady(3, 3, 4), before: steady(3, 3) }, 'fails'],
    ['19% after 20%', { minutes: steady(3_000, 570), before: steady(3_000, 600) }, 'fails'],
    ['30% after a rejected version', { minutes: steady(300, 90), before: OUTAGE, followsRejected: true }, 'fails'],
    ['30% after errors that had ended', { minutes: steady(300, 90), before: of(300, 300, 300, 0) }, 'fails'],
    [
      '30% after errors that end later',
      { minutes: steady(300, 90), before: OUTAGE, between: of(300, 300, 30) },
      'fails',
    ],
    ['30% after one failed request', { minutes: steady(300, 90), before: of(1, 1) }, 'fails'],
    ['the usual 10%', { minutes: steady(300, 33), before: steady(300, 30), usual: USUAL }, 'usual'],
    ['twice the usual 10%', { minutes: steady(300, 60), before: steady(300, 30), usual: USUAL }, 'fails'],
    ['10% that are usual no longer', { minutes: steady(300, 30), usual: USUAL }, 'fails'],
    ['100% after a bake in an outage', { minutes: OUTAGE, before: [], usual: { requests: 900, errors: 900 } }, 'fails'],
  ])('with %s', (_, facts, wanted) => {
    const { result, excuse } = judge(facts);
    expect(excuse ?? result).toBe(wanted);
  });
});

describe('a version on a quarter of the nodes', () => {
  it.each<Row>([
    ['no errors', { minutes: steady(300, 0, 2) }, 'passes'],
    ['all of its requests failing', { minutes: of(300, 75, 75) }, 'fails'],
    ['20% of its requests failing', { minutes: steady(3_000, 150, 3) }, 'fails'],
    ['4% of its requests failing', { minutes: steady(30_000, 300, 3) }, 'passes'],
    ['too few requests', { minutes: steady(10, 0, 3) }, 'unclear'],
    ['a crash of another node', { minutes: of(3_000, 0, 125, 125) }, 'unclear'],
    ['an incident that it fixes', { minutes: steady(300, 45, 3), before: steady(300, 60) }, 'passes'],
    ['an incident that drifts', { minutes: steady(30_000, 6_900, 3), before: steady(30_000, 6_000) }, 'passes'],
    ['an incident that it makes worse', { minutes: steady(300, 120, 3), before: steady(300, 60) }, 'fails'],
    ['an incident that has just begun', { minutes: steady(300, 60, 3), before: of(300, 0, 0, 0, 80) }, 'passes'],
    ['nothing to compare with', { minutes: of(300, 75, 75), before: [] }, 'passes'],
    ['more errors than it got requests', { minutes: steady(300, 225, 3) }, 'unclear'],
    ['as many if it can attract them', { minutes: steady(300, 225, 3), attractsRequests: true }, 'fails'],
  ])('with %s', (_, facts, wanted) => {
    expect(judge({ portion: 0.25, isFinal: false, ...facts }).result).toBe(wanted);
  });
});

it('quotes the shares of the period that has failed', () => {
  expect(sharesText(judge({ minutes: of(300, 0, 0, 90, 90), before: of(200, 3) }), 1)).toBe(
    'While only this version served, 20% (180 of 900) of the requests failed, against 1.5% (3 of 200) before it.',
  );
});

it.each<readonly [readonly Counts[], number, boolean]>([
  [of(300, 0, 300, 300), 1, true],
  [of(300, 0, 0, 300), 1, false],
  [of(300, 300, 300, 0), 1, false],
  [steady(300, 120), 1, false],
  [steady(300, 120), 0.5, true],
  [steady(3, 3), 1, true],
  [[], 1, false],
])('says whether nodes fail most requests, case %#', (minutes, portion, wanted) => {
  expect(failsMost(minutes, portion, 1)).toBe(wanted);
});
