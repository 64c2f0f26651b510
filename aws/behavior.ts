/**
 * AWS responses that are undocumented and that we have not verified. The emulator can return each of them, and the
 * fault schedules test all of them. The first value is the default.
 *
 * Four open questions have no setting of their own:
 *
 * - How long EC2 remembers a client token. `fleetTokenScope=none` already hides each token from all other callers.
 * - Whether a fleet tries all pools of a request. A service asks each zone separately, and all zones in every attempt.
 * - Whether the volume in an override is merged with the template's. The emulator replaces it, and launches send every field.
 * - When a new target gets its first health check. Agents wait for the verdict for up to the boot timeout.
 */
export const UNVERIFIED_BEHAVIOR = {
  /**
   * Which callers share the ClientToken of a CreateFleet call: all callers in the account, the sessions of one role, or
   * none.
   */
  fleetTokenScope: ['account', 'role', 'none'],
  /**
   * The result of a repeated CreateFleet call: the instances of the first call, or a 200 without instances and errors.
   */
  fleetTokenRepeat: ['instances', 'empty'],
  /**
   * The result of a repeated CreateFleet call that differs only in its zones: a second launch, or a mismatch. AWS exempts
   * the zone when it compares the parameters of a client token.
   */
  fleetTokenZones: ['exempt', 'compared'],
  /**
   * Which pool a fleet picks: the best one of the request, whatever already runs there, or one that fewer of the
   * account's instances use.
   */
  fleetPoolChoice: ['best', 'spread'],
  /** Whether a CreateFleet call that launched nothing uses its token. */
  fleetTokenAfterFailure: ['used', 'unused'],
  /** The result for the token of a terminated instance: `IdempotentInstanceTerminated`, or the terminated instance. */
  fleetTokenAfterTermination: ['error', 'instance'],
  /**
   * Whether the launches of a CreateFleet call have the keys `ec2:LaunchTemplate` and `ec2:IsLaunchTemplateResource`.
   */
  fleetLaunchTemplateKeys: ['present', 'absent'],
  /** Whether `CreateFleet` also needs permission for the image and the security groups of the template. */
  fleetTemplateResources: ['checked', 'unchecked'],
  /** Whether `CreateFleet` has the key `ec2:InstanceType`, with the types of all overrides. */
  fleetInstanceTypeKey: ['present', 'absent'],
  /** Whether a launch checks `ec2:CreateTags` separately for the tags of the template, or once for all tags. */
  launchTagChecks: ['separate', 'together'],
  /**
   * How `CreateFleet` reports that its caller may not launch instances: in a 200 beside capacity errors, or as an error.
   */
  fleetLaunchDenial: ['response', 'error'],
  /** Whether calls with an instance's credentials have the key `ec2:SourceInstanceARN`. */
  sourceInstanceArnKey: ['present', 'absent'],
  /** Whether the launches of a CreateFleet call have the key `aws:ViaAWSService`. */
  fleetViaAwsServiceKey: ['absent', 'present'],
  /** How SSM handles `{{` in the value of a parameter. */
  ssmDoubleBraces: ['reject', 'accept'],
} as const;

export type AwsBehavior = {
  readonly [K in keyof typeof UNVERIFIED_BEHAVIOR]: (typeof UNVERIFIED_BEHAVIOR)[K][number];
};

export const DEFAULT_BEHAVIOR = Object.fromEntries(
  Object.entries(UNVERIFIED_BEHAVIOR).map(([name, values]) => [name, values[0]]),
) as AwsBehavior;
