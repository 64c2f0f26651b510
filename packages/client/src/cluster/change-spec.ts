/**
 * Changes the spec, which is an SSM parameter. SSM has no conditional write, but it returns the new version number. A
 * gap in the numbers reveals another writer. In this case, the function reads the other change and applies its own
 * again on top, so that both are kept. Agents may briefly read the spec without the other change.
 */
import { GetParameterCommand, PutParameterCommand, type SSMClient } from '@aws-sdk/client-ssm';
import { AwsFailure } from '@synkti/aws/explain';
import { commandNote } from '@synkti/core/spec/commands';
import { parseSpec } from '@synkti/core/spec/parse';
import { countedSpec, ssmJson } from '@synkti/core/spec/spec';

/** The JSON of the spec. Fields that this version does not know stay unchanged. */
export type SpecJson = Record<string, unknown>;

/** Modifies the JSON in place. */
export type SpecEdit = (json: SpecJson) => void;

export interface SpecTarget {
  readonly ssm: Pick<SSMClient, 'send'>;
  readonly name: string;
  readonly parameter: string;
  /** The version that the plan is based on. Absent: any version. */
  readonly parameterVersion?: number | undefined;
}

export interface SpecChange {
  /** Version of the parameter after the change. */
  readonly version: number;
  /** Number of simultaneous changes by others. They are kept. */
  readonly between: number;
}

/** More simultaneous writers than this indicate a program that writes continuously. */
const MAX_ROUNDS = 5;

/** @throws AwsFailure if the spec changed since `seen`, or if the edit makes it invalid */
export async function changeSpec(seen: SpecTarget, edit: SpecEdit): Promise<SpecChange> {
  let { text, version } = await readSpecText(seen.ssm, seen.parameter);
  if (version !== (seen.parameterVersion ?? version)) {
    throw new AwsFailure(
      `Another user changed the spec of cluster "${seen.name}" (from version ${seen.parameterVersion} to ${version}), so nothing was changed. Check the new spec, then run the command again.`,
    );
  }
  for (let between = 0, round = 0; round < MAX_ROUNDS; round++) {
    const put = await putSpecText(seen, edited(text, version, edit, seen));
    if (put === version + 1) return { version: put, between };
    between += put - version - 1;
    // Read the newest version before this write: it includes the changes of all others.
    ({ text, version } = await readSpecText(seen.ssm, `${seen.parameter}:${put - 1}`));
    version = put;
  }
  throw new AwsFailure(
    `Another program changes the spec of cluster "${seen.name}" continuously. Find it, for example in CloudTrail, and stop it. Then run the command again.`,
  );
}

/** Returns the text after the edit, with the next version of the parameter. Exported for its tests. */
export function edited(text: string, version: number, edit: SpecEdit, { name }: { readonly name: string }): string {
  const counted = countedSpec(text, version);
  const before = parseSpec(counted);
  const json: SpecJson = { ...JSON.parse(counted), ...(before.ok && commandNote(before.value)) };
  edit(json);
  json.version = Math.max(Number(json.version), version) + 1;
  const after = ssmJson(json);
  const parsed = parseSpec(after);
  if (!parsed.ok) throw new AwsFailure(`Cannot change the spec of cluster "${name}": ${parsed.error}`);
  return after;
}

async function readSpecText(ssm: SpecTarget['ssm'], name: string): Promise<{ text: string; version: number }> {
  const { Parameter } = await ssm.send(new GetParameterCommand({ Name: name, WithDecryption: true }));
  return { text: Parameter?.Value ?? '', version: Parameter?.Version ?? 0 };
}

async function putSpecText({ ssm, parameter }: SpecTarget, text: string): Promise<number> {
  // A standard parameter holds 4 KiB. Without a tier, SSM rejects writes to an advanced parameter.
  const { Version } = await ssm.send(
    new PutParameterCommand({ Name: parameter, Value: text, Overwrite: true, Tier: 'Intelligent-Tiering' }),
  );
  return Version ?? 0;
}

/** Explains how a later deployment affects a change that is not in the template. */
export const driftText = (what: string): string =>
  `This change is not in the CDK template. The next deployment that changes the spec restores ${what}.`;
