/** Reaches resources in other Regions. An endpoint of AWS knows only the resources of its own Region. */
import type { ClientConfig, clientPool } from './client.ts';

/** Returns the client for a Region, or for the Region of the configuration if none is given. */
export type RegionalClient<T> = (region?: string) => T;

/** Creates the client of each Region on first use. */
export function regional<T extends { destroy(): void }>(
  config: ClientConfig,
  lazy: ReturnType<typeof clientPool>['lazy'],
  create: (config: ClientConfig) => T,
): RegionalClient<T> {
  const clients = new Map<string, () => T>();
  return (region = config.region) => {
    const client = clients.get(region) ?? lazy(() => create({ ...config, region }));
    clients.set(region, client);
    return client();
  };
}

/** Returns undefined for a plain name, and for text that is not the name of a Region. */
export const regionOfArn = (arn: string): string | undefined =>
  /^arn:[a-z-]+:[a-z]+:([a-z]{2,4}(?:-[a-z]{2,12}){1,2}-\d{1,2}):/.exec(arn)?.[1];
