/** Reads incidents, and prints them. */

import { openCluster } from '@synkti/client';
import type { Wanted } from '@synkti/client/incidents';
import { wrap, writeWhole } from '@synkti/client/terminal';
import { diagnose, withFailedRequests } from '@synkti/client/view';
import { scalingText } from '@synkti/core/scaling/text';
import { UserError } from '@synkti/core/text/user-error';
import type { ClusterFlags } from '../flags.ts';
import { printResult, withSession } from '../session.ts';
import { scalingJson } from '../status/json.ts';
import { diagnosisLines } from '../status/text.ts';
import { paragraphs, terminalWidth } from '../table.ts';
import { writeOut } from '../terminal.ts';
import { incidentHtml } from './html.ts';
import { incidentText, listText } from './text.ts';

export const showIncidents = (flags: ClusterFlags, wanted: Wanted): Promise<void> =>
  withSession(flags, async (session) => {
    const { name, spec, readIncidents, readView } = await openCluster(flags, session);
    // An outage need not cost a node. If the nodes cannot be read, the list of incidents says so.
    const reading = readView({ reports: [], prices: [] })
      .then((view) => withFailedRequests(session, view))
      .catch(() => null);
    const [{ load, ...found }, view] = await Promise.all([readIncidents(wanted), reading]);
    const down = diagnose(view?.issues ?? []).filter(({ level }) => level === 'down');
    const { region, colors, suggest } = session;
    const width = terminalWidth();
    const nowMs = Date.now();
    printResult(session, { cluster: name, region, ...scalingJson(spec, load), ...found }, () => {
      // The diagnosis already names a failure that most nodes share.
      const repairs = found.repairs.filter(({ action }) => action !== 'shared' || down.length === 0);
      const list = listText({ ...found, repairs }, { width, colors, region, nowMs, suggest });
      const scaling = scalingText(spec, load, nowMs);
      const outage = diagnosisLines(down, { width, colors, suggest });
      return paragraphs([outage, [list.trimEnd()], scaling === '' ? [] : wrap(scaling, width)]);
    });
  });

/** @param id the start of the ID of an incident or a node @param html path of the page to write */
export const showIncident = (
  flags: ClusterFlags,
  id: string,
  onDemand: ReadonlyMap<string, number>,
  html: string | undefined,
): Promise<void> =>
  withSession(flags, async (session) => {
    const { name, readIncidents } = await openCluster(flags, session);
    const { incidents, unseen } = await readIncidents({ sinceMs: 0, limit: 10, id, onDemand });
    const [incident] = incidents;
    if (incident === undefined) {
      throw new UserError(`Cluster "${name}" has no incident ${id}. To list incidents, run:\n  synkti incidents`);
    }
    const nodes = new Set(incidents.map(({ instanceId }) => instanceId));
    if (nodes.size > 1) throw new UserError(`${id} matches several nodes: ${[...nodes].join(', ')}. Use a longer ID.`);
    const nowMs = Date.now();
    if (html !== undefined) writeWhole(html, incidentHtml(incident, name, nowMs), '--html');
    const { region, colors } = session;
    printResult(session, { cluster: name, region, ...incident, unseen }, () =>
      incidentText(incident, { width: terminalWidth(), colors, region, nowMs }),
    );
    if (html !== undefined && !session.json) writeOut(`\nPage written: ${html}\n`);
  });
