/** The reports of lost nodes. Start with `readIncidents`. */

export { causeOf, type Incident, launcherText, needsReplacement, type Step } from '../src/incidents/incident.ts';
export { type Incidents, newestOf, readIncidents, readLaunches, readText, type Wanted } from '../src/incidents/read.ts';
export { parseReport, type Report } from '../src/incidents/record.ts';
export { requestsText } from '../src/incidents/requests.ts';
