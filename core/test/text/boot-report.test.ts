import { expect, it } from 'vitest';
import { bootReportIn, crashedLine, RECOVERED_LINE, stalledLine } from '../../text/boot-report.ts';

const BOOT = 'synkti: This node cannot boot: dnf failed\r\n';
const DOWNLOAD_REPORT = 'This node cannot boot: aws s3 cp s3://b/k /opt/k failed';
const DOWNLOAD = `synkti: ${DOWNLOAD_REPORT}\n`;
const DENIED = 'fatal error: An error occurred (403) when calling the HeadObject operation: Forbidden\n';

it.each<[string, string[], string | null]>([
  ['the last line', [stalledLine('a'), BOOT], 'This node cannot boot: dnf failed'],
  ["the journal's prefix", [`[  9.1] synkti-node[7]: ${stalledLine('a\nb')}`], 'The agent cannot start: a b'],
  ['a wait that has ended', [stalledLine('a'), RECOVERED_LINE], null],
  ['a later wait', [stalledLine('a'), RECOVERED_LINE, stalledLine('b')], 'The agent cannot start: b'],
  ['a failure before the end of a wait', [BOOT, stalledLine('a'), RECOVERED_LINE], 'This node cannot boot: dnf failed'],
  ['a crash that systemd repeats', [`synkti: The agent failed: ${crashedLine('a')}`], 'The agent failed: a'],
  [
    'a denied download',
    [DENIED, DOWNLOAD],
    `${DOWNLOAD_REPORT}: An error occurred (403) when calling the HeadObject operation: Forbidden`,
  ],
  [
    'a later missing route',
    [DENIED, DOWNLOAD, 'fatal error: Connect timeout on endpoint URL: "https://b"'],
    `${DOWNLOAD_REPORT}: Connect timeout on endpoint`,
  ],
  ['a denial before another failure', [DENIED, BOOT], 'This node cannot boot: dnf failed'],
  ['other programs', ['+ echo synkti: password\n', 'useradd: synkti: no home\n'], null],
])('reads a console with %s', (_, lines, report) => expect(bootReportIn(lines.join(''))).toBe(report));
