/** Styles of the table of tasks and of a task's timeline. States differ by shape and text, not only by color. */
export const TASK_STYLE = `
[data-s=running], [data-e=running] { --mark: '▶\\FE0E'; --ink: var(--accent); }
[data-s=waiting] { --mark: '◔'; --ink: var(--wait); }
[data-s=failed], [data-e=failed], [data-e=lost] { --mark: '✕'; --ink: var(--bad); }
[data-s=canceled], [data-e=canceled], [data-e=unknown] { --mark: '○'; --ink: var(--soft); }
[data-s=done], [data-e=done] { --mark: '✓'; --ink: var(--good); }
[data-e=interrupted] { --mark: '▲'; --ink: var(--warn); }
span[data-s], button[data-s] { color: var(--ink); white-space: nowrap; } :is(span, button)[data-s]::before { content: var(--mark) / ''; display: inline-block; width: 1.3em; font-size: 0.85em; text-align: left; }
#work { margin: 0.9rem 1.2rem 0; } #work .row { align-items: center; } #work h2 { font-size: 1.5rem; line-height: 1.25; letter-spacing: -0.01em; overflow-wrap: anywhere; } #work h2:focus { outline: none; }
.batch #axis-title { font-size: 0.95rem; } .batch #tasks-box { display: none; }
#filters, #states { display: flex; flex-wrap: wrap; gap: 0.4rem; } #states button { font-size: 0.85rem; border-radius: 1rem; padding: 0.2rem 0.75rem; } #states [aria-pressed=true] { border-color: var(--accent); box-shadow: 0 0 0 1px var(--accent); font-weight: 600; }
#search { font: inherit; font-size: 0.85rem; color: inherit; background: var(--bg); border: 1px solid var(--line); border-radius: 0.5rem; padding: 0.2rem 0.6rem; min-height: 2rem; width: 12rem; }
#task-table { width: 100%; border-collapse: collapse; margin-top: 0.6rem; font-size: 0.88rem; table-layout: fixed; } #task-table th { font-size: 0.78rem; font-weight: 400; color: var(--soft); text-align: left; }
#task-table :is(th, td) { padding: 0.3rem 0.5rem; overflow-wrap: anywhere; } #task-rows tr { border-top: 1px solid var(--line); cursor: pointer; } #task-rows tr:is(:hover, :focus-within) { background: var(--bg); }
th.name { width: 17%; } th.state { width: 6.2rem; } th.progress { width: 9rem; } th.values { width: 14%; } th.duration { width: 5.4rem; } th.interruptions { width: 6.8rem; } th.cost { width: 6.2rem; } #task-table :is(.result, .duration, .cost, .interruptions) { text-align: right; white-space: nowrap; } #task-table .reason { padding-left: 1.4rem; }
#task-table:not(.with-values) .values { width: 0; padding: 0; visibility: hidden; white-space: nowrap; } .array .values, td.reason { color: var(--soft); } tr:has(.state [data-s=failed]):not(.array) .reason { color: var(--bad); }
#task-scroll { overflow-x: auto; } td.result { font-variant-numeric: tabular-nums; }
/* Results can fill any width, so the reason gets a line of its own below them. */
@media (min-width: 60.01rem) { .with-results { display: grid; grid-template-columns: repeat(var(--columns), auto); } .with-results :is(thead, tbody) { display: contents; } .with-results tr { display: grid; grid-column: 1 / -1; grid-template-columns: subgrid; align-items: center; }
  #task-table.with-results th { width: auto; } .with-results td.name { min-width: 10rem; } .with-results.with-values td.values { min-width: 7rem; } .with-results :is(td.reason, .more td) { grid-column: 1 / -1; contain: inline-size; max-width: 90vw; } #task-table.with-results td.reason { padding: 0 0 0.4rem 2.6rem; } .with-results td.reason:has(:empty) { display: none; } }
#task-head button { border: 0; background: none; padding: 0; min-height: 1.6rem; font: inherit; color: inherit; white-space: nowrap; border-radius: 0.2rem; } #task-head :is(button:hover, [aria-sort] button) { color: var(--accent); } #task-head [aria-sort] button::after { content: ' ↑' / ''; } #task-head [aria-sort=descending] button::after { content: ' ↓' / ''; }
td.reason span { display: -webkit-box; -webkit-box-orient: vertical; -webkit-line-clamp: 2; overflow: hidden; font-size: 0.82rem; line-height: 1.3; } td.interruptions { color: var(--warn); } td.interruptions:not(:empty)::before { content: '▲ ' / ''; font-size: 0.75em; }
#task-rows button { border: 0; background: none; padding: 0 0 0 1.1rem; min-height: 1.6rem; text-align: left; position: relative; border-radius: 0.2rem; } #task-rows b { font-weight: 600; } #task-rows small { color: var(--soft); } #task-rows .member button { margin-left: 1rem; } .member b, .task b, .more button { color: var(--accent); } #task-rows .member b { font-weight: 400; }
#task-rows [aria-expanded]::before { content: '▸' / ''; position: absolute; left: 0; } #task-rows [aria-expanded=true]::before { content: '▾' / ''; }
td.progress { white-space: nowrap; } .bar { display: inline-flex; width: 4.8rem; height: 0.5rem; margin-right: 0.5rem; border-radius: 0.25rem; background: var(--line); overflow: hidden; } .bar:empty { visibility: hidden; } .bar i { background: var(--ink); min-width: 3px; }
#task-note { font-size: 0.85rem; } #task-note:not(:empty) { margin-top: 0.6rem; }
#task > .row { justify-content: start; } #back { font-size: 0.85rem; } #task-state { font-weight: 600; } #task-reason:not(:empty) { margin-top: 0.6rem; overflow-wrap: anywhere; } #task-reason.bad { color: var(--bad); }
#story-of-task { margin: 0.9rem 0 0; --label: 12rem; --outcome: 16rem; --edge: 0.6rem; --lane: 3.1rem; } #task-summary { font-size: 1.15rem; font-weight: 650; margin-bottom: 0.5rem; }
#executions { position: relative; padding-bottom: 1.5rem; }
#task-grid { position: absolute; inset: 0 calc(var(--outcome) + var(--edge)) 0 calc(var(--label) + var(--edge)); pointer-events: none; } #task-grid span { position: absolute; inset-block: 0; border-left: 1px solid var(--line); font-size: 0.78rem; color: var(--soft); display: flex; align-items: end; padding-left: 0.3rem; white-space: nowrap; }
#executions button { display: grid; grid-template-columns: var(--label) minmax(0, 1fr) var(--outcome); align-items: center; width: 100%; min-height: var(--lane); padding: 0 var(--edge); border: 0; background: none; text-align: left; line-height: 1.25; }
#executions button:hover, #executions [aria-pressed=true] { background: var(--bg); } #executions [aria-pressed=true] .label b { color: var(--accent); } #executions b, #executions small { display: block; } #executions b { font-size: 0.92rem; font-weight: 600; } #executions small { font-size: 0.8rem; color: var(--soft); }
.outcome { padding-left: 1.8rem; } .outcome b { color: var(--ink); } .label { padding-right: 0.6rem; }
.span { position: relative; height: var(--lane); } #story-of-task s { text-decoration: none; } .span s { position: absolute; top: 50%; translate: 0 -50%; }
s.kept, s.redone, s.preparing { height: 1.25rem; } s.preparing { background: var(--soft); opacity: 0.4; } s.kept { background: var(--good); } .span .redone { min-width: 3px; } s.redone { background: repeating-linear-gradient(135deg, var(--bad) 0 2px, var(--bad-bg) 2px 5px); box-shadow: inset 0 0 0 1px var(--bad); }
s.saved { width: 0.62rem; height: 0.62rem; rotate: 45deg; background: var(--card); border: 2px solid var(--fg); } .span .saved { translate: -50% -50%; }
s.wait { border-bottom: 2px dotted var(--soft); } .span .wait { height: calc(var(--lane) - 0.6rem); translate: -1px -100%; min-width: 2px; border-left: 2px dotted var(--soft); }
.span .end { padding-left: 0.45rem; color: var(--ink); font-weight: 700; line-height: 1; } .span .end::before { content: var(--mark) / ''; }
#story-of-task .legend { margin: 0.4rem 0 0 calc(var(--label) + var(--edge)); gap: 0.2rem 1.2rem; font-size: 0.8rem; } .legend s { display: inline-block; margin-right: 0.4rem; vertical-align: middle; } .legend s:not(.saved) { width: 1.3rem; height: 0.7rem; } .legend s.wait { height: 0; }
#task-notes { font-size: 0.85rem; overflow-wrap: anywhere; } #task-notes:not(:empty) { margin-top: 0.5rem; }
#task-parts { display: grid; grid-template-columns: minmax(0, 2fr) minmax(0, 1fr); gap: 0.9rem 1.6rem; margin-top: 0.9rem; padding-top: 0.8rem; border-top: 1px solid var(--line); } #output-note, #output-notes { font-size: 0.85rem; white-space: pre-line; overflow-wrap: anywhere; } #output-notes:not(:empty) { margin-top: 0.5rem; }
#output-text { margin: 0.5rem 0 0; padding: 0.6rem 0.8rem; max-height: 20rem; overflow: auto; background: var(--bg); border-radius: 0.5rem; font: 0.82rem/1.45 ui-monospace, monospace; white-space: pre-wrap; overflow-wrap: anywhere; }
@media (max-width: 60rem) { #work { margin: 0.7rem 0.7rem 0; } #task-parts { grid-template-columns: minmax(0, 1fr); }
  #task-table, #task-rows { display: block; } #task-table thead { display: block; } #task-head { display: flex; flex-wrap: wrap; gap: 0 0.9rem; } #task-table #task-head th { width: auto; padding: 0; } #task-head button { min-height: 2.75rem; min-width: 2.75rem; } #task-table:not(.with-values) .values { display: none; } #task-rows tr { display: flex; flex-wrap: wrap; align-items: baseline; gap: 0 0.9rem; padding: 0.35rem 0.3rem 0.35rem 1.1rem; } #task-table td { padding: 0; } #task-table td:is(:empty, :has(> span:only-child:empty), :has(.bar:empty)) { display: none; }
  td.name { flex: 1 0 calc(100% - 6rem); margin-left: -1.1rem; } td.state { flex: 0 0 5.5rem; text-align: right; } td.cost { margin-left: auto; } td.cost::before { content: 'cost '; color: var(--soft); } #task-table td.result { white-space: normal; text-align: left; } td.result::before { content: attr(data-field) ' '; color: var(--soft); } #task-table td.reason { flex: 1 0 100%; padding: 0; } #task-rows .member { padding-left: 2.1rem; } #task-rows .member button { margin: 0; } }
@media (max-width: 44rem) { #story-of-task { --label: 0rem; --outcome: 0rem; --lane: 1.9rem; } #executions { padding-right: 1rem; } #task-grid { right: calc(1rem + var(--edge)); } #task-grid span { inset-block: auto 0; } #task-grid span:nth-child(even) { font-size: 0; height: 0.5rem; bottom: 0.6rem; }
  #executions button { grid-template-columns: auto 1fr; padding-top: 0.4rem; align-items: start; } .span { grid-area: 2 / 1 / auto / span 2; } .outcome { padding: 0; text-align: right; } .span .wait { height: 0; border-left: 0; } #search, #filters { width: 100%; } }
@media (hover: none) { #keys-tasks { display: none; } }
@media (forced-colors: active) { #story-of-task s, .bar { forced-color-adjust: none; } }
`;
