/** The values of `--aws-behavior`: single settings of the emulator, and reports of `synkti verify-aws`. */

import { type AwsBehavior, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { readJson } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { isObject } from '@synkti/core/text/json';
import { UserError } from '@synkti/core/text/user-error';
import type { Measured, Report } from '@synkti/diagnostics/experiments';
import type { Timings } from '../timings.ts';

interface AwsSettings {
  readonly behavior: Partial<AwsBehavior>;
  readonly measured: Measured;
}

/**
 * Each value is a setting, `name=value`, or the path of a report. If a name repeats, the last value applies.
 * @throws UserError
 */
export function readAwsSettings(given: readonly string[]): AwsSettings {
  const reports = given.map((text) => (text.includes('=') ? null : readReport(text)));
  const settings = given.flatMap((text, i) =>
    reports[i] == null ? [text] : Object.entries(reports[i].behavior).map(([name, value]) => `${name}=${value}`),
  );
  return {
    behavior: Object.fromEntries(settings.map(readSetting)),
    measured: Object.assign({}, ...reports.map((report) => report?.measured)),
  };
}

/** Reads a setting such as `fleetLaunchTemplateKeys=absent`. */
function readSetting(text: string): [name: string, value: string] {
  const [name = '', value = ''] = text.split('=', 2);
  const values = Object.entries(UNVERIFIED_BEHAVIOR).find(([known]) => known === name)?.[1];
  if (values === undefined) {
    const names = Object.keys(UNVERIFIED_BEHAVIOR).join(', ');
    throw new UserError(`--aws-behavior "${text}" has no known name. Use NAME=VALUE with one of ${names}.`);
  }
  if (values.every((one) => one !== value)) {
    throw new UserError(`--aws-behavior "${text}" has no known value. Use ${name}=${values.join(` or ${name}=`)}.`);
  }
  return [name, value];
}

function readReport(path: string): Report {
  let report: unknown;
  try {
    report = readJson(path, '--aws-behavior');
  } catch (error) {
    throw new UserError(
      `${messageOf(error).replace(/\.$/, '')}. Create a report with: synkti verify-aws, or set a value: --aws-behavior NAME=VALUE`,
    );
  }
  const { format, command, behavior, measured } = (report ?? {}) as Partial<Report>;
  if (format === 1 && command === 'verify-aws' && isObject(behavior) && isObject(measured)) return report as Report;
  throw new UserError(`"${path}" is not a report of synkti verify-aws. Create one with: synkti verify-aws`);
}

/** A measured time counts only if it is longer than the usual one, because few samples do not prove an upper limit. */
export function withMeasured(times: Timings, measured: Measured): Timings {
  const longer = (usualMs: number, ...ms: readonly (number | undefined)[]): number =>
    Math.max(usualMs, ...ms.map((one) => Math.round((Number.isFinite(one) ? Number(one) : 0) * times.pace)));
  return {
    ...times,
    launchDelayMs: longer(times.launchDelayMs, measured.runningMs),
    deregistrationLagMs: longer(times.deregistrationLagMs, measured.deregistrationLagMs),
    describeLagMs: longer(times.describeLagMs, measured.describeLagMs, measured.tagLagMs, measured.terminateLagMs),
  };
}
