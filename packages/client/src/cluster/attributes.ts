/** Reads what the stack says about a cluster beside its spec, such as its release and the features of that. */
import { GetParameterCommand, type SSMClient } from '@aws-sdk/client-ssm';
import { classify } from '@synkti/aws/errors';
import { deniedAction } from '@synkti/aws/failure';

/** The stack writes this parameter, so a rollback also takes its items back: see lib/imported-cluster.ts. */
export const attributesParameterName = (cluster: string): string => `/synkti/${cluster}/attributes`;

/** Returns the words of an item. */
export type Attributes = (item: string) => readonly string[];

/** Returns null if the permission is missing. */
export async function readAttributes(ssm: SSMClient, cluster: string): Promise<Attributes | null> {
  try {
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name: attributesParameterName(cluster) }));
    return (item) => new RegExp(`,${item}=([^,]*)`).exec(Parameter?.Value ?? '')?.[1]?.split(' ') ?? [];
  } catch (error) {
    if (deniedAction(error) !== null) return null;
    if (classify(error).code === 'ParameterNotFound') return () => [];
    throw error;
  }
}

/** Returns the words of one item of a cluster's attributes, or null if the permission is missing. */
export const readAttribute = async (ssm: SSMClient, cluster: string, item: string): Promise<readonly string[] | null> =>
  (await readAttributes(ssm, cluster))?.(item) ?? null;
