/**
 * The script of the live page, which runs in the browser. It receives a picture of the cluster and then its changes,
 * redraws the parts that changed, and sends the user's actions to the server.
 *
 * The server inlines the bundle of this folder into the page: see packages/embedded/src/files.ts.
 */
import { SECOND_MS } from '@synkti/core/units';
import type { Change, Picture } from '../picture.ts';
import { hasTokenInAddress } from './address.ts';
import { drawCharts } from './charts.ts';
import { connect, requestAction, type Update } from './connection.ts';
import { element } from './dom.ts';
import { drawIncidents, drawResult, markers, tickIncident, toggleTour } from './incidents.ts';
import { installNodeControls } from './node-controls.ts';
import { drawDetails } from './node-details.ts';
import { allNodes, arrangeTiles, drawCountdowns, drawNode, removeNode, selectedNode } from './nodes.ts';
import { drawHeader, drawIssues, drawLog, drawTasks, drawTraffic } from './panels.ts';
import { syncClock, updateParts } from './state.ts';
import { drawBoard, installTasks } from './tasks.ts';
import { drawZones } from './zones.ts';

function handleUpdate({ event, data }: Update): void {
  syncClock(data.nowMs);
  if (event === 'beat') return;
  if (event === 'picture') drawPicture(data);
  else drawChange(data);
  tick();
}

function drawPicture(picture: Picture): void {
  // After a reconnection, the page can still have nodes that have since gone.
  const ids = new Set(picture.nodes.map(({ id }) => id));
  for (const { card } of allNodes()) if (!ids.has(card.id)) removeNode(card.id);
  drawChange({ ...picture, gone: [] });
  // Tests wait for this attribute.
  document.documentElement.dataset.drawn = '';
}

function drawChange({ nodes, gone, parts: changed }: Change): void {
  updateParts(changed);
  if (changed.zones) drawZones();
  for (const card of nodes) drawNode(card);
  for (const id of gone) removeNode(id);
  if (nodes.length > 0 || gone.length > 0) arrangeTiles();
  if (changed.head) drawHeader();
  // These parts can also change to null, which hides them.
  if (changed.issues !== undefined) drawIssues();
  if (changed.traffic !== undefined) drawTraffic();
  if (changed.tasks !== undefined) drawTasks();
  if (changed.board !== undefined) drawBoard();
  if (changed.axis !== undefined) drawCharts();
  if (changed.axis) markers.draw();
  if (changed.incidents || changed.head || changed.issues !== undefined) drawIncidents();
  else if (changed.traffic || nodes.length + gone.length > 0) drawResult();
  if (changed.lines) drawLog();
  const selected = selectedNode()?.card;
  if (selected !== undefined && nodes.includes(selected)) drawDetails(selected);
}

/** Updates everything that changes with time alone. */
function tick(): void {
  drawCountdowns();
  tickIncident();
}

installNodeControls();
installTasks();
// A browser does not load the page again if the user pastes a URL that differs only in its fragment.
addEventListener('hashchange', () => hasTokenInAddress() && location.reload());
// Following the link would replace the view in the address.
element('skip').addEventListener('click', (event) => {
  event.preventDefault();
  element('nodes').focus();
});
element('tour').addEventListener('click', toggleTour);
element('heal').addEventListener('click', () => requestAction({ act: 'heal' }));
element('end').addEventListener('click', () => requestAction({ act: 'end' }));
setInterval(() => {
  if (!document.hidden) tick();
}, SECOND_MS);
void connect(handleUpdate);
