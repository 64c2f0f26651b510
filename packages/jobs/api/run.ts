/** Turns a command and its project into a task. `planRun` makes the plan, and `diagnose` explains a failure. */

export { adviseOnRun } from '../src/run/advice.ts';
export { adviceText, asFlags, Correctable } from '../src/run/correction.ts';
export { chooseDefaultDownload } from '../src/run/default-files.ts';
export { applyDefaults, type Defaults, settingsFor } from '../src/run/defaults/apply.ts';
export { recordConsent, requireConsent } from '../src/run/defaults/consent.ts';
export { checkData } from '../src/run/defaults/data.ts';
export { isUnmet } from '../src/run/defaults/unmet.ts';
export { publicVersion } from '../src/run/dependencies/versions.ts';
export { diagnose } from '../src/run/diagnosis/diagnose.ts';
export { droppedArguments } from '../src/run/dropped-arguments.ts';
export { type OnDemandPrice, onDemandPriceText, readOnDemandPrice } from '../src/run/on-demand-price.ts';
export { planRun, type RunPlan, type RunRequest } from '../src/run/plan.ts';
export { withoutNotebookRunner } from '../src/run/program.ts';
export { projectRoot } from '../src/run/project.ts';
export { pythonAdvice, refuseExcludedPython } from '../src/run/python-version.ts';
export { findRefusals, goingWithout, likelyChanges, refusalsText, refuseInPython } from '../src/run/refusals.ts';
export { createResultFolder, createResultsRoot, downloadResults } from '../src/run/results.ts';
export { type InheritedSettings, readInherited, withChangedSettings, withSettings } from '../src/run/settings.ts';
export { outerRoot } from '../src/run/surroundings.ts';
export { textsAt } from '../src/run/tables.ts';
export { openAdvice, runsHere } from '../src/run/waivers.ts';
