/** Checks a cluster for `synkti doctor`, and prints each problem with the command that fixes it. */

import { openCluster } from '@synkti/client';
import { examine, type Finding, gather, type Level } from '@synkti/client/doctor';
import { wrap, wrapAroundCommands } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import type { ClusterFlags, Colors } from '../flags.ts';
import { printResult, withSession } from '../session.ts';
import { terminalWidth } from '../table.ts';

const LEVEL_WIDTH = 9;
/** On narrower terminals, the text is below its heading. */
const MIN_TEXT = 30;

/** @returns the exit code */
export const diagnose = (flags: ClusterFlags): Promise<number> =>
  withSession(flags, async (session) => {
    const cluster = await openCluster(flags, session);
    const { colors, region, suggest } = session;
    const findings = examine(await gather(cluster)).map((finding) => ({
      ...finding,
      text: suggest(finding.text),
      fix: finding.fix === null ? null : suggest(finding.fix),
    }));
    printResult(session, { cluster: cluster.name, region, findings }, () =>
      doctorText(findings, terminalWidth(), colors),
    );
    return findings.some(({ level }) => level === 'problem') ? 1 : 0;
  });

export const doctorText = (findings: readonly Finding[], width: number, colors: Colors): string =>
  `${findingLines(findings, width, colors).join('\n')}\n\n${reportText(findings, width, colors)}\n`;

export function findingLines(findings: readonly Finding[], width: number, colors: Colors): string[] {
  const tones = { fine: colors.green, warning: colors.yellow, problem: colors.red, unknown: colors.dim };
  const checkWidth = Math.max(0, ...findings.map(({ check }) => check.length)) + 2;
  const problems = findings.filter(({ level }) => level === 'problem');
  return [...problems, ...findings.filter(({ level }) => level !== 'problem')].flatMap(
    ({ check, level, text, fix }) => {
      const head = `${level.padEnd(LEVEL_WIDTH)}${check.padEnd(checkWidth)}`;
      const [first = '', ...rest] =
        width - head.length < MIN_TEXT
          ? [head.trimEnd(), ...wrapAroundCommands(text, width, '  ')]
          : wrapAroundCommands(text, width, head);
      const shown = [tones[level](first.slice(0, LEVEL_WIDTH)) + first.slice(LEVEL_WIDTH), ...rest];
      return fix === null ? shown : [...shown, ...fixLines(fix, width, colors)];
    },
  );
}

/** Wraps sentences but not commands, because users copy commands. */
function fixLines(fix: string, width: number, colors: Colors): string[] {
  const indent = ' '.repeat(LEVEL_WIDTH);
  const lines = /^[A-Z]/.test(fix) ? wrapAroundCommands(fix, width - LEVEL_WIDTH) : [fix];
  return lines.map((line) => indent + colors.cyan(line));
}

function reportText(findings: readonly Finding[], width: number, colors: Colors): string {
  const count = (level: Level): number => findings.filter((finding) => finding.level === level).length;
  const [problems, warnings, unknowns] = [count('problem'), count('warning'), count('unknown')];
  const parts = [countText(problems, 'problem'), countText(warnings, 'warning'), `${unknowns} not checked`];
  const tone = problems > 0 ? colors.red : warnings > 0 ? colors.yellow : colors.green;
  const text = `${parts.join(', ')}, ${count('fine')} OK. Nothing was changed.`;
  return wrap(text, width)
    .map((line) => tone(line))
    .join('\n');
}
