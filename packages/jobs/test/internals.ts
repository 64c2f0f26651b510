/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { Project } from '../src/run/project.ts';
export { excludesPython } from '../src/run/python-version.ts';
export { blockedIssues } from '../src/status/waiting-tasks.ts';
export { type GetOptions, getFiles } from '../src/tasks/download/get.ts';
export { downloadObject } from '../src/tasks/download/objects.ts';
export { nextRun } from '../src/tasks/repeat/retry.ts';
export { planTasks } from '../src/tasks/submit/after.ts';
export { readCommit, withLabels } from '../src/tasks/submit/labels.ts';
export { putTasks } from '../src/tasks/submit/put.ts';
export { usesEnvironment } from '../src/tasks/upload/environments.ts';
export { type ProjectFiles, uploadFolder } from '../src/tasks/upload/workdir.ts';
