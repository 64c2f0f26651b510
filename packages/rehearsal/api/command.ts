/**
 * `synkti run --rehearse`: `settingsOfCommand` prepares the runs, `runSameResult` plays them, and `verdictOf` judges
 * them.
 */

export { findBundles } from '../src/bundles.ts';
export { rehearsedFlags } from '../src/command/flags.ts';
export { settingsOfCommand } from '../src/command/settings.ts';
export { referenceOf, type Verdict, verdictOf } from '../src/command/verdict.ts';
export { plainScreen } from '../src/report/screen.ts';
export { runSameResult } from '../src/same-result/runs.ts';
export { readExclusions } from '../src/same-result/settings.ts';
export { prepareImages } from '../src/service/docker.ts';
export { secretFromShell } from '../src/tasks/secrets.ts';
