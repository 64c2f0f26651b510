/** Adds data that only a rehearsal has to the timeline, and evaluates all checks. Pure. */
import { checksOf, clusterChecks } from '../cluster/checks/checks.js';
import { evaluate, type Report } from '../cluster/checks/report.js';
import type { Timeline } from '../cluster/checks/timeline.js';
import { ANSWER_CHECK_TEXT, type AnswerFacts, answerFindings } from './llm/facts.js';
import { STACK_CHECK_TEXT, stackFindings } from './stack/checks.js';
import type { StackFacts } from './stack/facts.js';
import { TASK_CHECK_TEXT, taskFindings } from './tasks/checks.js';
import type { TaskFacts } from './tasks/facts.js';
import { OWN_TASK_CHECK_TEXT, ownTaskFindings } from './tasks/own/checks.js';

export interface RehearsalTimeline extends Timeline {
  /** Absent if the rehearsal has no stack. */
  readonly stack?: StackFacts;
  /** Absent if the rehearsal has no tasks. */
  readonly tasks?: TaskFacts;
  /** Absent if the rehearsal has no language model. */
  readonly answers?: AnswerFacts;
}

export const evaluateRehearsal = (timeline: RehearsalTimeline): Report => {
  const { stack, tasks, answers, startedMs } = timeline;
  return evaluate({ ...timeline, eventsLost: stack?.eventsLost === true }, (evidence) => [
    ...(tasks?.own === undefined ? [] : checksOf(OWN_TASK_CHECK_TEXT, ownTaskFindings(tasks.own))),
    ...(tasks === undefined ? [] : checksOf(TASK_CHECK_TEXT, taskFindings(tasks))),
    ...(answers === undefined ? [] : checksOf(ANSWER_CHECK_TEXT, answerFindings(answers, startedMs))),
    ...clusterChecks(evidence),
    ...(stack === undefined ? [] : checksOf(STACK_CHECK_TEXT, stackFindings(evidence, stack))),
  ]);
};
