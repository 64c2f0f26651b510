import { MAX_SEARCH } from '../task-cards.ts';
import { PAGE_STYLE } from './style.ts';

/** Returns the page without data. Its script, which is in ../browser/, requests the data with the token from the URL. */
export const pageHtml = (script: string): string => `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Synkti</title>
<link rel="icon" href="data:,">
<style>${PAGE_STYLE}</style>
</head>
<body>
<p id="stale" role="alert"></p>
<a id="skip" class="skip" href="#nodes">Skip to the nodes</a>
<header>
<div class="brand"><h1>Synkti <span id="title"></span></h1><p id="stage" class="soft">connecting</p></div>
<dl id="figures" class="figures">
<div id="capacity-box"><dt>capacity</dt><dd><span id="capacity">-</span> <small id="on-demand"></small></dd></div>
<div id="p99-box" hidden><dt>p99 latency</dt><dd id="p99">-</dd></div>
<div id="tasks-box" hidden><dt>tasks</dt><dd><span id="tasks">-</span> <small id="tasks-rest"></small></dd></div>
</dl>
<div class="actions"><button id="heal" type="button" hidden>Reconnect all nodes</button><button id="tour" type="button" class="main" hidden>Take the one-minute tour</button><button id="end" type="button" hidden>Stop and report</button></div>
</header>
<section id="work" aria-label="Tasks" hidden>
<div id="task-list">
<div class="row"><h2 id="work-title">Tasks</h2>
<div id="filters"><div id="states" role="group" aria-label="Show the tasks in one state"></div><input id="search" type="search" placeholder="Find an ID or a value" aria-label="Find an ID or a value" maxlength="${MAX_SEARCH}"></div></div>
<div id="task-scroll"><table id="task-table" aria-labelledby="work-title"><thead><tr id="task-head"></tr></thead><tbody id="task-rows"></tbody></table></div>
<p id="task-note" class="soft"></p>
<p id="keys-tasks" class="keys soft"><kbd>↑</kbd><kbd>↓</kbd> select <kbd>Enter</kbd> open a task, unfold an array, or sort by a heading <kbd>Shift</kbd>+<kbd>Enter</kbd> an array's curves <kbd>Esc</kbd> back</p>
</div>
<div id="task" hidden>
<div class="row"><button id="back" type="button">← All tasks</button><h2 id="task-name" tabindex="-1"></h2><span id="task-state"></span></div>
<p id="task-reason"></p>
<div id="curves" role="group" aria-label="Reported values" hidden>
<div id="charts"></div>
<p id="curves-legend" class="legend soft"><span>▲ resumed after an interruption or a failure</span><span>✕ NaN or Infinity</span></p>
<p id="curves-note" class="soft"></p>
<ul id="runs" aria-label="Tasks of the sweep"></ul>
<div id="run" hidden><a id="run-link" href="/"></a><ul id="run-commands" aria-label="Commands for the selected task"></ul></div>
</div>
<figure id="story-of-task" aria-labelledby="task-summary">
<h3 id="task-summary"></h3>
<div id="executions"><div id="task-grid" aria-hidden="true"></div><ol id="execution-list" aria-label="Executions. Select one to see its log."></ol></div>
<figcaption class="legend soft"><span><s class="kept"></s>work</span><span><s class="redone"></s>lost work</span><span><s class="preparing"></s>preparation</span><span><s class="saved"></s>checkpoint</span><span><s class="wait"></s>waiting</span></figcaption>
<ul id="task-notes" class="soft"></ul>
</figure>
<div id="task-parts">
<div id="output"><h3 id="output-title"></h3><p id="output-note" class="soft"></p><pre id="output-text" tabindex="0" role="region" aria-labelledby="output-title"></pre><p id="output-notes" class="soft"></p></div>
<div><h3>Details</h3><dl id="task-facts"></dl><ul id="task-commands" aria-label="Commands for this task"></ul></div>
</div>
</div>
</section>
<section id="axis" aria-labelledby="axis-title" hidden>
<h2 id="axis-title">Timeline</h2>
<div id="lanes">
<div id="grid" aria-hidden="true"></div>
<div class="lane"><h3>incidents</h3><p><b id="lost">0</b> <small id="replaced"></small></p><div id="marks" role="group" aria-label="Incidents. Use the arrow keys to select one."></div></div>
<div class="lane good"><h3>healthy nodes</h3><p><b id="serving">-</b></p><svg id="healthy" preserveAspectRatio="none" role="img"><path/><path class="line"/><path class="gaps"><title>No data</title></path></svg></div>
<div class="lane" id="rate-box"><h3 id="rate-name">requests/s</h3><p><b id="rate">-</b></p><svg id="requests" preserveAspectRatio="none" role="img"><path/><path class="line"/></svg></div>
<div class="lane low" id="failed-box"><h3>failed requests</h3><p><b id="failed">-</b> <small id="sent"></small></p><svg id="failures" preserveAspectRatio="none" role="img"><path/></svg></div>
</div>
<div id="story" role="region" aria-labelledby="story-title">
<div class="row"><h3 id="story-title"></h3><span id="story-clock" class="clock"></span></div>
<ol id="steps"></ol>
</div>
</section>
<main>
<div class="column">
<section id="nodes" tabindex="-1" aria-labelledby="nodes-title">
<div class="row"><h2 id="nodes-title">Nodes</h2>
<p class="legend soft"><span><i data-c="serving"></i>serving</span><span><i data-c="booting"></i>booting</span><span class="acting"><i data-c="noticed"></i>interruption pending</span><span class="reading"><i data-c="draining"></i>draining</span><span><i data-c="unwell"></i>unhealthy</span><span><i data-c="dead"></i>failed</span><span><i data-c="ending"></i>terminating</span><span><u>underlined</u>: On-Demand</span></p></div>
<div id="zones"></div>
<p id="keys-read" class="keys soft" hidden>Use the arrow keys to select a node. <kbd>Enter</kbd> show details <kbd>Esc</kbd> close</p>
<p id="keys-act" class="keys soft" hidden>Select a node to act on it. <span>Keys: <kbd>I</kbd> interrupt <kbd>K</kbd> kill <kbd>C</kbd> disconnect <kbd>H</kbd> suspend its agent <kbd>Z</kbd> reclaim its zone</span></p>
</section>
<section id="incidents-box" aria-labelledby="incidents-title"><h2 id="incidents-title">Incidents</h2><p id="none" class="soft">No node was lost.</p><ol id="incidents"></ol></section>
</div>
<div class="column side">
<section id="detail" aria-labelledby="detail-title" hidden>
<div class="row"><h2 id="detail-title"></h2><button id="close" type="button" class="plain" aria-label="Close details">×</button></div>
<p id="detail-label"></p>
<dl id="facts"></dl>
<div id="acts" class="acts" role="group" aria-label="Actions for this node" hidden></div>
<ul id="commands" aria-label="Commands for this node" hidden></ul>
</section>
<section id="issues-box" aria-labelledby="issues-title" hidden><h2 id="issues-title">Issues</h2><p id="well" class="soft">No issues with the nodes.</p><ul id="issues"></ul></section>
<section class="events" aria-labelledby="log-title"><h2 id="log-title">Events</h2><ol id="log"></ol></section>
</div>
</main>
<p id="said" role="status" aria-live="polite"></p>
<script>${script}</script>
</body>
</html>
`;
