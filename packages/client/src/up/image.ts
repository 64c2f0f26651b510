/**
 * Finds out whether AWS has published a newer machine image than the stack of `up` uses. The template names a public SSM
 * parameter, which CloudFormation resolves in each deployment, even if the template is unchanged.
 *
 * @see https://docs.aws.amazon.com/AWSCloudFormation/latest/APIReference/API_Parameter.html
 */
import type { Stack } from '@aws-sdk/client-cloudformation';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { classify } from '@synkti/aws/errors';
import type { Session } from '../account/session.ts';

export interface MachineImage {
  /** New nodes start with this AMI. It is null if the stack does not show it. */
  readonly deployed: string | null;
  /** The next deployment would select this AMI. It is null if it could not be read. */
  readonly latest: string | null;
  /** This says why one of the two is null. */
  readonly unknownBecause?: string;
}

/** True if the stack uses the latest AMI. It is false if either AMI is unknown. */
export const isImageCurrent = ({ deployed, latest }: MachineImage): boolean => deployed !== null && deployed === latest;

/** Reads the AMI that the stack uses, and the one that its next deployment would select. */
export async function readImage(session: Session, { Parameters = [] }: Stack): Promise<MachineImage> {
  const { ParameterValue: Name, ResolvedValue: deployed } =
    Parameters.find(({ ParameterValue }) => ParameterValue?.startsWith('/aws/service/')) ?? {};
  if (deployed === undefined)
    return { deployed: null, latest: null, unknownBecause: 'the stack does not show its AMI' };
  try {
    const { Parameter } = await (await session.client('ssm')).send(new GetParameterCommand({ Name }));
    return { deployed, latest: String(Parameter?.Value) };
  } catch (error) {
    return { deployed, latest: null, unknownBecause: `it could not read ${Name} (${classify(error).code})` };
  }
}
