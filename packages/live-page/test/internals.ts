/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { changeOf } from '../src/picture.ts';
export { incidentCard } from '../src/source/termination-tracker.ts';
export { BoardAdvice } from '../src/tasks/advice.ts';
export { timelineOf } from '../src/tasks/timeline.ts';
