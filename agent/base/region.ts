type Variables = Readonly<Record<string, string>>;

/**
 * If a user's variables contain only one of AWS_REGION and AWS_DEFAULT_REGION, this sets the other to the same value.
 * It would otherwise keep the node's Region, and some SDKs would prefer it over the user's choice.
 */
export function withConsistentRegion(variables: Variables): Variables {
  const region = variables.AWS_REGION ?? variables.AWS_DEFAULT_REGION;
  return region === undefined ? variables : { AWS_REGION: region, AWS_DEFAULT_REGION: region, ...variables };
}
