/** True in `npm run test:long`, which runs all tests and campaigns in full. `npm test` runs a sample of them. */
export const LONG = process.env.SYNKTI_TEST_LONG === 'true';

export const runs = (few: number, all: number): number => (LONG ? all : few);

/** `.ci/run` sets this to a number from 0 to 3. Without it, campaigns play all of their seeds. */
const QUARTER = process.env.SYNKTI_TEST_QUARTER;

/** True if this run plays the batch of a campaign that has this index. A short campaign is always played in full. */
export const isPlayed = (index: number, batches: number): boolean =>
  QUARTER === undefined || batches < 4 || index % 4 === Number(QUARTER);

/** Returns the size of a test of scale: a quarter of it in `.ci/run`, and otherwise all of it. */
export const sizeOf = (full: number): number => (QUARTER === undefined ? full : Math.ceil(full / 4));
