/** A drill's record: JSON for programs and archives, HTML for people. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { type CheckResult, checkLines, type Loss, summaryText } from '@synkti/client/checks';
import { makeFolder, wrap, writeWhole } from '@synkti/client/terminal';
import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { countText } from '@synkti/core/text/format';
import type { Colors } from '../flags.ts';
import { escapeHtml } from '../incidents/html.ts';

export interface DrillRecord {
  readonly format: 1;
  readonly kind: 'fis' | 'rehearsal';
  readonly cluster: string;
  readonly region: string | null;
  readonly what: string;
  readonly startedAt: string;
  readonly endedAt: string;
  readonly passed: boolean;
  readonly checks: readonly CheckResult[];
  readonly incidents: readonly Loss[];
  /** The requests of a drill in AWS. `source` is the URL or `CloudWatch`. Null if none were measured. */
  readonly requests?: { readonly source: string; readonly sent: number; readonly failed: number } | null;
  readonly signedOff: { readonly by: string; readonly account: string | null };
}

/** Adds a digest of the record, so that readers can detect changes. */
export function sealed(record: DrillRecord): DrillRecord & { readonly sha256: string } {
  return { ...record, sha256: createHash('sha256').update(JSON.stringify(record)).digest('hex') };
}

/** @returns the paths of the files. @throws UserError */
export function writeRecord(folder: string, record: DrillRecord): readonly string[] {
  makeFolder(folder, '--output');
  const name = `drill-${record.startedAt.replace(/[-:]/g, '').replace(/\..*$/, 'Z')}`;
  const paths = ['json', 'html'].map((ending) => join(folder, `${name}.${ending}`));
  const whole = sealed(record);
  writeWhole(paths[0] ?? '', `${JSON.stringify(whole, null, 2)}\n`, '--output');
  writeWhole(paths[1] ?? '', recordHtml(whole), '--output');
  return paths;
}

/** Formats the lost nodes, the checks, and the result within 80 columns. Most skipped checks are only in the record. */
export function resultText({ checks, incidents }: Pick<DrillRecord, 'checks' | 'incidents'>, colors: Colors): string {
  const failed = checks.some(({ state }) => state === 'fail');
  const summary = (failed ? colors.red : colors.green)(colors.bold(summaryText(checks)));
  const nodes = incidents.flatMap((incident) => wrap(incidentText(incident), 80, '  - '));
  const shown = checks.filter(
    ({ state, id }) => state !== 'skip' || ['no-failed-request', 'saves-complete'].includes(id),
  );
  return ['', 'Lost nodes:', ...nodes, '', ...shown.flatMap((check) => checkLines(check, colors)), '', summary].join(
    '\n',
  );
}

const incidentText = ({ instanceId, slotLaunch, zone, atMs, ...of }: Loss): string => {
  // A drill in AWS reads the cluster every two seconds.
  const after = (ms: number | null): string =>
    ms === null ? 'never' : `after about ${Math.round((ms - atMs) / 1_000)} s`;
  return `${instanceId}, slot ${slotLabel(slotLaunch)}, ${zone}: replacement launched ${after(of.replacementRequestedMs)}, serving ${after(of.replacementServingMs)}`;
};

const STYLE = `
:root { color-scheme: light dark; --ink: #1c2024; --paper: #fff; --faint: #60646c; --line: #dfe1e6; --pass: #2a7e3b; --fail: #c62a2f; }
@media (prefers-color-scheme: dark) { :root { --ink: #edeef0; --paper: #111214; --faint: #a5a9b1; --line: #34373e; --pass: #4cc38a; --fail: #ff6369; } }
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 52rem; padding: 1.5rem 1rem 3rem; background: var(--paper); color: var(--ink); font: 16px/1.5 system-ui, sans-serif; }
h1 { font-size: 1.25rem; margin: 0 0 .25rem; } h2 { font-size: 1rem; margin: 2rem 0 .5rem; }
p, li { overflow-wrap: anywhere; } p { margin: 0 0 .5rem; }
.check { display: grid; grid-template-columns: 5.5rem 1fr; gap: 0 1rem; padding: .5rem 0; border-top: 1px solid var(--line); }
.check small { grid-column: 2; color: var(--faint); font-size: .875rem; }
.pass { color: var(--pass); } .fail { color: var(--fail); } .skip { color: var(--faint); } b { font-weight: 600; }
ul { margin: 0; padding-left: 1.25rem; } footer { margin-top: 2.5rem; color: var(--faint); font-size: .8125rem; overflow-wrap: anywhere; }
`;

export function recordHtml(record: DrillRecord & { readonly sha256: string }): string {
  const { cluster, passed, checks, incidents, requests, signedOff } = record;
  const order = ['fail', 'pass', 'skip'];
  const sorted = checks.toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state));
  const rows = sorted.map(({ text, state, figure, because }) => {
    const details = [
      state === 'skip' && figure === '-' ? 'The scenario has no event that this check applies to.' : figure,
      ...because,
    ]
      .map((line) => `<small>${escapeHtml(line)}</small>`)
      .join('');
    return `<div class="check"><b class="${state}">${state.toUpperCase()}</b><span>${escapeHtml(text)}</span>${details}</div>`;
  });
  const nodes = incidents.map((incident) => `<li>${escapeHtml(incidentText(incident))}</li>`);
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Drill of ${escapeHtml(cluster)}</title>
<style>${STYLE}</style>
<h1>Drill of ${escapeHtml(cluster)}</h1>
<p class="${passed ? 'pass' : 'fail'}"><b>${summaryText(checks)}</b></p>
${requests ? `<p>${requests.failed} of ${countText(requests.sent, 'request')} failed (${escapeHtml(requests.source)}).</p>` : ''}
<p>${escapeHtml(record.what)}</p>
<p>${escapeHtml(record.startedAt)} to ${escapeHtml(record.endedAt)}</p>
<h2>Checks</h2>
${rows.join('\n')}
${nodes.length === 0 ? '' : `<h2>Lost nodes</h2>\n<ul>${nodes.join('\n')}</ul>`}
<footer>Started by ${escapeHtml(signedOff.by)}. SHA-256 of the record without this line: ${record.sha256}</footer>
</html>
`;
}
