/** Options for the AWS account and Region. All functions for temporary clusters accept them. */
import { TemporaryClusterError } from './error.ts';

export interface AwsOptions {
  /** Default: AWS_REGION, AWS_DEFAULT_REGION, or the Region of the profile. */
  readonly region?: string;
  /** URL of an AWS emulator, for example from `synkti rehearse --keep`. Default: AWS_ENDPOINT_URL, or AWS. */
  readonly endpoint?: string;
  /** Profile in ~/.aws/config. Default: the credentials that the AWS SDK finds. */
  readonly profile?: string;
}

export interface TaskQueryOptions extends AwsOptions {
  /** Default: SYNKTI_CLUSTER, or the only cluster of the Region. */
  readonly cluster?: string;
  /** Leaves out the IDs for which the cluster has no task. By default, such an ID is an error. */
  readonly ignoreUnknown?: boolean;
}

/** @throws TemporaryClusterError OPTION */
export function checkAws({ region, endpoint, profile }: AwsOptions): void {
  if (region !== undefined && !/^[a-z]{2,4}(-[a-z]{2,12}){1,3}-\d{1,2}$/.test(region)) {
    throw wrong(`The option region must be a Region such as eu-central-1, not "${String(region).slice(0, 60)}".`);
  }
  if (endpoint !== undefined && !isHttp(endpoint)) {
    throw wrong(
      `The option endpoint must be a URL such as http://127.0.0.1:4566, not "${String(endpoint).slice(0, 100)}".`,
    );
  }
  if (profile !== undefined && (typeof profile !== 'string' || profile === '')) {
    throw wrong('The option profile must be the name of a profile.');
  }
}

function isHttp(text: string): boolean {
  return typeof text === 'string' && URL.canParse(text) && /^https?:$/.test(new URL(text).protocol);
}

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

export const wrong = (message: string): TemporaryClusterError => new TemporaryClusterError('OPTION', message);
