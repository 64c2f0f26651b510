/** The frame and style of saved pages. `charts.ts` creates the charts, and ../browser/ has the scripts. */
import type { Conclusion } from './conclusion.ts';

const PAGE_CSS = `
:root { color-scheme: light dark; --bg: #ffffff; --fg: #1b1f24; --soft: #57606a; --line: #d0d7de; --card: #f6f8fa; }
@media (prefers-color-scheme: dark) {
  :root { --bg: #0d1117; --fg: #e6edf3; --soft: #9da7b3; --line: #30363d; --card: #161b22; }
}
* { box-sizing: border-box; }
body { margin: 0; background: var(--bg); color: var(--fg); font: 16px/1.5 system-ui, sans-serif; }
main { max-width: 1000px; margin: 0 auto; padding: 16px; }
h1 { font-size: 1.6rem; margin: 8px 0; }
h2 { font-size: 1.15rem; margin: 0 0 4px; }
p { margin: 4px 0; }
.soft { color: var(--soft); }
section { border: 1px solid var(--line); border-radius: 8px; padding: 12px; margin: 16px 0; }
.wide { overflow-x: auto; }
table { border-collapse: collapse; font-size: 0.85rem; font-variant-numeric: tabular-nums; }
th, td { padding: 4px 8px; text-align: right; border-bottom: 1px solid var(--line); white-space: nowrap; }
th:first-child, td:first-child { text-align: left; position: sticky; left: 0; background: var(--bg); }
tr.own td { font-weight: 700; }
dt { font-weight: 600; margin-top: 8px; } dd { margin: 0; color: var(--soft); }
p, dt, dd { overflow-wrap: anywhere; }
details { margin: 16px 0; }
pre { overflow-x: auto; background: var(--card); padding: 12px; border-radius: 8px; font-size: 0.8rem; }
@media (max-width: 600px) { main { padding: 8px; } section { padding: 8px; } h1 { font-size: 1.3rem; } }
`;

export const escaped = (text: string): string =>
  text.replace(/[&<>"]/g, (c) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' })[c] ?? c);

export const conclusionHtml = ({ sentences }: Conclusion): string =>
  sentences.length === 0 ? '' : `<section><h2>Conclusion</h2><p>${escaped(sentences.join(' '))}</p></section>`;

export function policiesHtml({ policies }: Conclusion): string {
  const entries = policies.map(({ policy, does, option }) => {
    const how = option === null ? 'Only in the simulator.' : `In Synkti: ${option}.`;
    return `<dt>${escaped(policy)}</dt><dd>${escaped(`${does}. ${how}`)}</dd>`;
  });
  return `<section><h2>The policies</h2><dl>${entries.join('')}</dl></section>`;
}

interface PageParts {
  readonly title: string;
  /** HTML. */
  readonly body: string;
  /** Data for the scripts, by the ID of its element. */
  readonly data: Readonly<Record<string, unknown>>;
  readonly scripts: readonly string[];
  readonly style?: string;
}

/** Creates a self-contained page that makes no requests. */
export function pageHtml({ title, body, data, scripts, style = '' }: PageParts): string {
  const elements = [
    // Escape the JSON, so that it cannot close its element.
    ...Object.entries(data).map(
      ([id, value]) =>
        `<script type="application/json" id="${id}">${JSON.stringify(value).replaceAll('<', '\\u003c')}</script>`,
    ),
    ...scripts.map((script) => `<script>${script}</script>`),
  ];
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escaped(title)}</title>
<link rel="icon" href="data:,">
<style>${PAGE_CSS}${style}</style>
</head>
<body>
<main>
${body}
</main>
${elements.join('\n')}
</body>
</html>
`;
}

/**
 * Colors for people with any color vision (M. Okabe and K. Ito, "Color Universal Design", 2008). Charts always combine them
 * with a pattern, a symbol, or a label.
 */
export const COLORS = {
  blue: '#0072B2',
  orange: '#E69F00',
  green: '#009E73',
  vermilion: '#D55E00',
  sky: '#56B4E9',
  purple: '#CC79A7',
  grey: '#7f7f7f',
} as const;

export const SERIES = Object.values(COLORS);

export const PATTERNS = ['', '/', 'x', '.', '\\', '-', '+'] as const;
export const SYMBOLS = [
  'circle',
  'square',
  'diamond',
  'triangle-up',
  'cross',
  'star',
  'hexagon',
  'x',
  'pentagon',
] as const;
export const DASHES = ['solid', 'dash', 'dot', 'dashdot', 'longdash'] as const;

/** Selects an element of a short list, and starts again after the last one. */
export const nth = <T>(list: readonly T[], i: number): T => list[i % list.length] as T;
