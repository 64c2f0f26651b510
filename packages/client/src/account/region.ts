/** Finds the Region in the user's settings, as Synkti and the CDK's command line do. Their rules differ. */
import { loadSharedConfigFiles } from '@smithy/core/config';

export type SettingFiles = Awaited<ReturnType<typeof loadSharedConfigFiles>>;

/** Bypasses the cache, because the user may log in while a command runs. */
export const readSettingFiles = (): Promise<SettingFiles> => loadSharedConfigFiles({ ignoreCache: true });

/** The profile that the CDK uses without `--profile`. */
export const profileOfCdk = (env: NodeJS.ProcessEnv): string | undefined =>
  env.AWS_PROFILE || env.AWS_DEFAULT_PROFILE || undefined;

/** The Region that the CDK uses without `--region`. It prefers the file with the credentials, and falls back to `default`. */
export function regionOfCdk(
  { configFile, credentialsFile }: SettingFiles,
  profile: string | undefined,
  env: NodeJS.ProcessEnv,
): string | undefined {
  const inFiles = (name: string): string | undefined => credentialsFile[name]?.region ?? configFile[name]?.region;
  const inEnv = env.AWS_REGION || env.AMAZON_REGION || env.AWS_DEFAULT_REGION || env.AMAZON_DEFAULT_REGION;
  return inEnv || (inFiles(profile ?? 'default') ?? inFiles('default'));
}

/** Says that the two files disagree, or returns null. Synkti keeps its choice, because scripts may depend on it. */
export function regionConflict({ configFile, credentialsFile }: SettingFiles, profile: string): string | null {
  const [ours, theirs] = [configFile[profile]?.region, credentialsFile[profile]?.region];
  if (ours === undefined || theirs === undefined || ours === theirs) return null;
  return `The profile "${profile}" has two Regions. Synkti uses ${ours} from ~/.aws/config, but the CDK and the AWS CLI use ${theirs} from ~/.aws/credentials. Remove one of them, or set AWS_REGION.`;
}
