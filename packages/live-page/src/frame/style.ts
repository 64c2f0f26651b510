import { TASK_STYLE } from './task-style.ts';

/** Styles of the live page. Nodes with problems differ by shape and text, not only by color. */
export const PAGE_STYLE = `
:root { color-scheme: light dark; --bg: #f7f8fa; --card: #ffffff; --fg: #1b1f24; --soft: #57606a; --line: #d8dee4;
  --good: #1a7f5a; --good-bg: #e6f4ee; --wait: #4a5a78; --wait-bg: #eaeef6; --warn: #8a5300; --warn-bg: #fff1d6;
  --bad: #b42318; --bad-bg: #fdeae8; --accent: #0b5cad; }
@media (prefers-color-scheme: dark) {
  :root { --bg: #0d1117; --card: #151b23; --fg: #e6edf3; --soft: #9da7b3; --line: #2b333d;
    --good: #5fd0a5; --good-bg: #12261f; --wait: #a9b8d6; --wait-bg: #1b2333; --warn: #f2b45a; --warn-bg: #33260f;
    --bad: #ff8f85; --bad-bg: #3a1a18; --accent: #6cb2f7; }
}
* { box-sizing: border-box; }
[hidden] { display: none !important; }
html { font-size: clamp(14px, 0.45vw + 10px, 24px); }
body { margin: 0; background: var(--bg); color: var(--fg); font: 1rem/1.45 system-ui, sans-serif; font-variant-numeric: tabular-nums; }
h1, h2, h3, p, dl, dd, ol, ul { margin: 0; padding: 0; }
ol, ul { list-style: none; }
h1 { font-size: 1.15rem; font-weight: 650; } h1 span { font-weight: 400; color: var(--soft); overflow-wrap: anywhere; }
h2 { font-size: 0.95rem; font-weight: 650; } h3 { font-size: 0.85rem; font-weight: 600; }
.soft { color: var(--soft); } small { font-size: max(0.78rem, 0.83em); }
#stale { position: sticky; top: 0; z-index: 2; padding: 0.6rem 1.2rem; background: var(--warn-bg); color: var(--warn); border-bottom: 2px solid; font-weight: 600; white-space: pre-line; overflow-wrap: anywhere; } #stale:empty, .stale #stage { display: none; }
.stale > :not(#stale) { --good: var(--soft); --wait: var(--soft); --warn: var(--soft); --accent: var(--soft); --good-bg: var(--bg); --wait-bg: var(--bg); --warn-bg: var(--bg); }
.skip { position: absolute; left: -99rem; } .skip:focus { left: 1rem; top: 0.5rem; background: var(--card); padding: 0.4rem; z-index: 3; }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; } #nodes:focus { outline: none; }
header { display: flex; flex-wrap: wrap; gap: 0.6rem 2rem; align-items: center; padding: 0.9rem 1.2rem 0; }
.brand { flex: 1 1 11rem; min-width: 0; } .brand p { font-size: 0.85rem; }
.figures { display: flex; flex-wrap: wrap; gap: 0.4rem 1.5rem; } .figures small { font-size: 0.78rem; font-weight: 400; color: var(--soft); }
dt { font-size: 0.78rem; color: var(--soft); white-space: nowrap; }
.figures dd { font-size: 1.05rem; font-weight: 600; line-height: 1.2; white-space: nowrap; } #tasks-box { flex-shrink: 1; } #tasks-box dd { white-space: normal; }
.figures dd.bad, #facts dd.bad { color: var(--bad); } .reads .acting, body:not(.reads) .reading { display: none; }
button { font: inherit; color: inherit; cursor: pointer; background: var(--card); border: 1px solid var(--line); border-radius: 0.5rem; padding: 0.35rem 0.8rem; min-height: 2rem; }
.main { background: var(--accent); border-color: var(--accent); color: var(--bg); font-weight: 600; }
button:hover { border-color: var(--accent); } button:disabled { opacity: 0.55; cursor: default; }
.plain { border: 0; background: none; min-width: 2rem; } .actions { display: flex; gap: 0.5rem; }
.unseen { position: absolute; clip-path: inset(50%); }
#axis, #work, .column > section { background: var(--card); border: 1px solid var(--line); border-radius: 0.75rem; padding: 0.9rem 1rem; min-width: 0; }
#axis { margin: 0.9rem 1.2rem 0; --name: 12.5rem; }
#axis-title { font-size: 1.5rem; line-height: 1.25; letter-spacing: -0.01em; margin-bottom: 0.6rem; }
#lanes { position: relative; padding-bottom: 1.5rem; display: grid; gap: 0.55rem; }
.lane { display: grid; grid-template-columns: var(--name) minmax(0, 1fr); align-items: center; } .lane > :last-child { grid-area: 1 / 2 / span 2; }
.lane h3 { font-size: 0.78rem; font-weight: 400; color: var(--soft); align-self: end; } .lane p { align-self: start; white-space: nowrap; line-height: 1.15; }
.lane b { font-size: 1.2rem; font-weight: 650; } .lane small { font-size: 0.78rem; color: var(--soft); }
.lane svg { width: 100%; height: 3.6rem; position: relative; border-bottom: 1px solid var(--line); color: var(--accent); } .lane path { fill: currentColor; fill-opacity: 0.18; } .lane .line { fill: none; stroke: currentColor; stroke-width: 1.5; vector-effect: non-scaling-stroke; } .lane .gaps { fill: var(--soft); fill-opacity: 0.12; }
.lane.good svg { color: var(--good); } .lane.low svg { color: var(--bad); height: 2.4rem; } .lane.low path { fill-opacity: 1; } .lane.low b { color: var(--good); } .lane.bad b { color: var(--bad); } #serving.bad { color: var(--warn); }
#grid { position: absolute; inset: 0 0 0 var(--name); pointer-events: none; } #grid span { position: absolute; inset-block: 0; border-left: 1px solid var(--line); font-size: 0.78rem; color: var(--soft); display: flex; align-items: end; padding-left: 0.3rem; white-space: nowrap; }
#grid .announced { border-left: 1px dashed var(--warn); } #grid .silent { border-left: 1px dashed var(--bad); }
#marks { position: relative; } #marks button { position: absolute; min-height: 1.5rem; width: 4.2rem; padding: 0; font-size: 0.78rem; font-weight: 600; line-height: 1; border-radius: 0.35rem; white-space: nowrap; }
#marks button, #incidents button { --ink: var(--warn); --tint: var(--warn-bg); } #marks .silent, #incidents .silent { --ink: var(--bad); --tint: var(--bad-bg); }
#marks button { color: var(--ink); background: var(--tint); border-color: var(--ink); } #marks .over { background: var(--card); border-color: var(--line); } #marks [aria-expanded=true] { box-shadow: 0 0 0 2px var(--accent); }
#story { border-top: 1px solid var(--line); margin-top: 0.6rem; padding-top: 0.6rem; } #story .row { justify-content: start; } .clock { font-size: 0.85rem; white-space: nowrap; color: var(--soft); }
#steps { display: grid; grid-auto-flow: column; grid-auto-columns: minmax(0, 20rem); gap: 0.9rem; margin-top: 0.6rem; } #steps:empty { display: none; }
#steps li { border-top: 0.2rem solid var(--line); padding-top: 0.4rem; } .tour #steps { min-height: 9rem; } #steps .done { border-color: var(--good); } #steps .todo { color: var(--soft); } #steps .current { border-color: var(--accent); } #steps .current small { color: var(--fg); } .tour #steps small { font-size: 0.85rem; }
#steps b, #steps time, #steps small { display: block; } #steps b { font-size: 0.85rem; font-weight: 600; line-height: 1.25; } #steps b::first-letter { text-transform: uppercase; } #steps time { font-size: 0.8rem; } #steps small { font-size: 0.78rem; color: var(--soft); line-height: 1.35; }
main { display: grid; grid-template-columns: minmax(0, 2fr) minmax(0, 1fr); gap: 0.9rem; padding: 0.9rem 1.2rem 1.2rem; } .column { display: flex; flex-direction: column; gap: 0.9rem; } .column > :last-child { flex: 1; }
.events { display: flex; flex-direction: column; min-height: 14rem; } #log { flex: 1 1 0; }
@media (min-width: 60.01rem) { #detail:not([hidden]) ~ .events { display: none; } }
.row { display: flex; flex-wrap: wrap; gap: 0.3rem 1rem; align-items: baseline; justify-content: space-between; }
.legend, .keys { display: flex; flex-wrap: wrap; gap: 0.2rem 0.9rem; font-size: 0.78rem; } #keys-act span { display: contents; } .keys { margin-top: 0.8rem; gap: 0.3rem 0.5rem; }
.legend i { display: inline-block; width: 0.8rem; margin-right: 0.3rem; font-style: normal; text-align: center; }
kbd { border: 1px solid var(--line); border-radius: 0.25rem; padding: 0 0.3rem; font: inherit; font-size: 0.78rem; color: var(--fg); }
#zones { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 14rem), 1fr)); gap: 0.9rem 1.4rem; margin-top: 0.7rem; }
.zone .row { margin-bottom: 0.6rem; flex-wrap: nowrap; align-items: center; } .zone h3 small { display: block; font-weight: 400; color: var(--soft); }
.zone button.reclaim { font-size: 0.78rem; color: var(--soft); padding: 0.2rem 0.6rem; white-space: nowrap; }
.zone.reclaimed h3 small { color: var(--warn); }
.zone ul { display: grid; grid-template-columns: repeat(auto-fill, minmax(var(--tile, 7.4rem), 1fr)); gap: 0.4rem; }
.node { display: grid; grid-template-columns: auto 1fr; gap: 0 0.45rem; align-items: center; width: 100%; min-height: 2.9rem; padding: 0.3rem 0.55rem;
  text-align: left; border-radius: 0.5rem; border: 1px solid transparent; background: var(--tint); line-height: 1.2; overflow: hidden; }
.node i { font-style: normal; } .node i::before { content: 'Slot '; } .dense .node i::before { content: ''; } .node.selected { outline: 2px solid var(--accent); outline-offset: 1px; } .node b { font-weight: 600; white-space: nowrap; } .node small { grid-column: 2; font-size: 0.78rem; color: var(--ink); white-space: nowrap; overflow: hidden; text-overflow: ellipsis; }
.node .mark, .legend i { color: var(--ink); } .mark::before, .legend i::before { content: var(--mark); }
.node .mark { grid-row: span 2; font-size: 0.95rem; width: 1em; text-align: center; }
.node[aria-pressed=true] { border-color: var(--accent); box-shadow: 0 0 0 1px var(--accent); }
.node b span { font-weight: 400; color: var(--soft); } .node[data-m=on-demand] b, .legend u { text-decoration: underline 2px; text-underline-offset: 3px; }
.node[data-x~=cut] { border: 1px dashed var(--ink); } .node[data-x~=risk] { border: 1px dotted var(--warn); }
[data-c=serving] { --mark: '●'; --ink: var(--good); --tint: var(--good-bg); }
[data-c=booting] { --mark: '◔'; --ink: var(--wait); --tint: var(--wait-bg); }
[data-c=noticed], [data-c=draining] { --mark: '▲'; --ink: var(--warn); --tint: var(--warn-bg); }
[data-c=unwell] { --mark: '!'; --ink: var(--bad); --tint: var(--bad-bg); }
[data-c=dead] { --mark: '✕'; --ink: var(--bad); --tint: var(--bad-bg); }
[data-c=ending], [data-c=ended] { --mark: '○'; --ink: var(--soft); --tint: transparent; }
.node[data-c=noticed], .node[data-c=draining], .node[data-c=dead], .node[data-c=unwell] { border-color: var(--ink); }
.node[data-c=ending], .node[data-c=ended] { border-color: var(--line); }
.dense { --tile: 4.5rem; } .dense ul { gap: 0.3rem; } .dense .node { min-height: 2.1rem; padding: 0.15rem 0.4rem; gap: 0 0.3rem; font-size: 0.88rem; }
.dense .node small { display: none; } .dense .node .mark { grid-row: auto; font-size: 0.8rem; } .dense .node[data-c=noticed] { grid-template-columns: auto auto 1fr; } .dense .node[data-c=noticed] small { display: block; grid-column: 3; text-align: right; } .dense .node[data-c=noticed] b span { display: none; }
@media (min-width: 2400px) { .dense { --tile: 8rem; } .dense .node { min-height: 2.9rem; font-size: 1rem; } .dense .node small { display: block; } .dense .node .mark { grid-row: span 2; } .dense .node[data-c=noticed] { grid-template-columns: auto 1fr; } .dense .node[data-c=noticed] small { grid-column: 2; text-align: left; } }
#facts, #task-facts { display: grid; grid-template-columns: auto 1fr; gap: 0.15rem 0.8rem; align-items: baseline; margin: 0.5rem 0; font-size: 0.85rem; } #facts dd, #task-facts dd { overflow-wrap: anywhere; }
#detail-label { font-size: 0.9rem; } .acts { display: grid; grid-template-columns: 1fr 1fr; gap: 0.4rem; } .acts button { text-align: left; font-size: 0.85rem; display: flex; justify-content: space-between; gap: 0.4rem; }
#issues, #commands, #task-commands, #run-commands { display: grid; gap: 0.45rem; margin-top: 0.5rem; font-size: 0.85rem; } #issues { max-height: 24rem; overflow-y: auto; } #issues b { display: block; font-size: 0.78rem; font-weight: 600; color: var(--soft); } #issues .down b { color: var(--bad); } #issues .risk b { color: var(--warn); } #issues span { overflow-wrap: anywhere; }
:is(#commands, #task-commands, #run-commands) li { display: grid; grid-template-columns: minmax(0, 1fr) auto; gap: 0.1rem 0.6rem; align-items: center; } :is(#commands, #task-commands, #run-commands) small { grid-column: 1 / -1; color: var(--soft); } :is(#commands, #task-commands, #run-commands) code { font-size: 0.78rem; overflow-wrap: anywhere; user-select: all; } :is(#commands, #task-commands, #run-commands) button { font-size: 0.78rem; padding: 0.15rem 0.6rem; }
#incidents, #log { display: grid; gap: 0.5rem; margin-top: 0.5rem; } #incidents { max-height: 24rem; overflow-y: auto; } #log { overflow-y: auto; gap: 0.25rem; font-size: 0.8rem; }
#incidents { gap: 0.3rem 1rem; grid-template-columns: repeat(auto-fill, minmax(14rem, 1fr)); } #incidents button { width: 100%; text-align: left; border: 0; border-left: 3px solid var(--ink); border-radius: 0; padding: 0.2rem 0.6rem; background: none; font-size: 0.85rem; } #incidents small { display: block; color: var(--soft); } #incidents .over { border-color: var(--line); } #incidents [aria-pressed=true] { background: var(--bg); border-color: var(--accent); }
#log li { display: grid; grid-template-columns: 4rem minmax(0, 1fr); gap: 0.5rem; overflow-wrap: anywhere; } #log time { color: var(--soft); text-align: right; } #log .act { font-weight: 600; }
#said { position: fixed; left: 50%; bottom: 1rem; transform: translateX(-50%); max-width: min(92vw, 40rem); padding: 0.5rem 1rem; border-radius: 0.6rem; background: var(--fg); color: var(--bg); z-index: 3; }
#said:empty { padding: 0; }
@media (max-width: 60rem) { html { font-size: 16px; } main { display: flex; flex-direction: column; gap: 0.7rem; padding: 0.7rem; } .column { display: contents; } #issues-box { order: -1; } .events { flex: none; height: 24rem; } header { padding: 0.7rem 0.7rem 0; gap: 0.5rem 1rem; } #axis { margin: 0.7rem 0.7rem 0; } body:not(.stale) #said { top: 0.7rem; bottom: auto; } #detail { position: fixed; left: 0; right: 0; bottom: 0; z-index: 3; max-height: 60vh; overflow-y: auto; border-radius: 0.9rem 0.9rem 0 0; box-shadow: 0 -0.4rem 1.6rem #0006; } body:has(#detail:not([hidden])) { padding-bottom: 20rem; } }
@media (max-width: 50rem) { #axis { --name: 0rem; } .lane { grid-template-columns: auto 1fr; gap: 0.15rem 0.6rem; } .lane > :last-child { grid-area: 2 / 1 / auto / span 2; } .lane p { justify-self: end; } .lane h3, .lane p { position: relative; background: var(--card); } .lane b { font-size: 1.1rem; } .lane svg { height: 2.4rem; } #steps { grid-auto-flow: row; } #steps li { border-top: 0; border-left: 0.2rem solid var(--line); padding: 0 0 0 0.7rem; } }
@media (hover: none) { #keys-read, #keys-act span { display: none; } }
@media (prefers-reduced-motion: no-preference) { .node { transition: background-color 0.3s, border-color 0.3s; } }
@media (forced-colors: active) { .node, .track { border: 1px solid; } }
${TASK_STYLE}`;
