/** The limits of the options, and the conclusions and pages that `synkti simulate` and `synkti sweep` write. */

export { flagOf, NUMBER_OPTIONS } from '../src/campaign/options.ts';
export { firstLine } from '../src/error.ts';
export { type Conclusion, conclusionOf, sweepConclusionOf } from '../src/report/conclusion.ts';
export { reportHtml } from '../src/report/html.ts';
export type { NamedLoad } from '../src/scaling/run.ts';
export { scenariosOf } from '../src/sweep/grid.ts';
export { heatMapHtml } from '../src/sweep/heat-map.ts';
export { sweepIds } from '../src/sweep/ids.ts';
export { csvParts, jsonParts } from '../src/sweep/sweep.ts';
