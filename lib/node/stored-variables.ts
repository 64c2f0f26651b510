/**
 * Moves environment variables and references to secrets from the spec to the cluster's bucket if the spec would not fit
 * otherwise. core/spec/variables.ts describes the objects.
 *
 * They stay in the spec whenever they can, because a move changes the revision of the workloads, which replaces
 * all nodes.
 */
import { AspectPriority, Aspects, CustomResource, type aws_iam as iam, RemovalPolicy, Stack } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { LIFECYCLE_TIMEOUT } from '../fallback/fallback.ts';
import type { FallbackFunction } from '../fallback/function.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { addPermissions, allow } from '../policy.ts';
import { textLength } from '../spec-size.ts';
import type { WrittenWorkload } from '../workload.ts';

/** The length of the field `variablesDigest` in JSON, which replaces the variables of a workload. */
const DIGEST_BYTES = 85;
/** The quotes, the colon, and the comma of a variable in JSON. */
const PUNCTUATION = 6;

type TextMap = Readonly<Record<string, string>>;

interface Program {
  readonly name: string;
  readonly environment?: TextMap | undefined;
  readonly secrets?: TextMap | undefined;
}

interface Entry {
  /** The construct that gets the resource for the stored variables. */
  readonly scope: Construct;
  /** The workload as it appears in the spec. */
  workload: WrittenWorkload;
}

export class StoredVariables {
  readonly #cluster: OwnCluster;
  readonly #nodePolicy: iam.Policy;
  readonly #lifecycle: FallbackFunction;
  readonly #entries: Entry[] = [];
  #isAllowed = false;

  /** @param specFits runs at synth, and tells whether the spec with the current `workloads` fits into its parameter */
  constructor(cluster: OwnCluster, nodePolicy: iam.Policy, lifecycle: FallbackFunction, specFits: () => boolean) {
    this.#cluster = cluster;
    this.#nodePolicy = nodePolicy;
    this.#lifecycle = lifecycle;
    const visit = (node: Construct): void => {
      if (node !== cluster) return;
      const movable = this.#entries.filter(isShorterWithDigest);
      // All of them move together, so that further growth of the spec does not change the revision again.
      if (movable.length > 0 && !specFits()) for (const entry of movable) this.#move(entry);
    };
    // The size is known only when the app is complete. The validation of the size follows this aspect.
    Aspects.of(cluster).add({ visit }, { priority: AspectPriority.READONLY - 1 });
  }

  /** The workloads as they appear in the spec. They are final only at synth. */
  get workloads(): readonly WrittenWorkload[] {
    return this.#entries.map(({ workload }) => workload);
  }

  add(scope: Construct, workload: WrittenWorkload): void {
    const entry = { scope, workload };
    this.#entries.push(entry);
    // References to Parameter Store are always stored.
    const usesParameters = Object.values(workload.secrets ?? {}).some((arn) =>
      JSON.stringify(Stack.of(scope).resolve(arn)).includes(':ssm:'),
    );
    if (usesParameters) this.#move(entry);
  }

  #move(entry: Entry): void {
    const { scope, workload } = entry;
    const sidecars = workload.sidecars ?? [];
    entry.workload = {
      ...withoutVariables(workload),
      ...(sidecars.length === 0 ? {} : { sidecars: sidecars.map(withoutVariables) }),
      variablesDigest: this.#store(scope, [workload, ...sidecars]),
    };
  }

  #store(scope: Construct, programs: readonly Program[]): string {
    const { bucket } = this.#cluster;
    if (!this.#isAllowed) {
      const objects = [bucket.arnForObjects('variables/*')];
      const wildcards = 'The key of each object is its digest, which nodes verify.';
      addPermissions(this.#nodePolicy, allow('ReadVariables', ['s3:GetObject'], objects, { wildcards }));
      addPermissions(this.#lifecycle.policy, allow('WriteVariables', ['s3:PutObject'], objects, { wildcards }));
      this.#isAllowed = true;
    }
    const resource = new CustomResource(scope, 'Variables', {
      resourceType: 'Custom::SynktiVariables',
      serviceToken: this.#lifecycle.handler.functionArn,
      serviceTimeout: LIFECYCLE_TIMEOUT,
      // Until the end of an update, the former version needs its object. The bucket is emptied as a whole.
      removalPolicy: RemovalPolicy.RETAIN,
      properties: {
        Bucket: bucket.bucketName,
        Programs: programs.map(({ name, environment, secrets }, index) => ({
          ...(index === 0 ? {} : { Sidecar: name }),
          Environment: listOf(environment).filter((text) => !isSetting(text)),
          Secrets: listOf(secrets),
        })),
      },
    });
    // The node policy follows the resource that empties the bucket after a failed creation.
    resource.node.addDependency(this.#lifecycle.policy, this.#nodePolicy);
    return resource.getAttString('Digest');
  }
}

/** Returns false if the variables have moved already, or if their digest would take more room than they do. */
function isShorterWithDigest({ scope, workload }: Entry): boolean {
  const programs: readonly Program[] = [workload, ...(workload.sidecars ?? [])];
  const bytes = programs
    .flatMap(({ environment, secrets }) => [
      ...listOf(environment).filter((text) => !isSetting(text)),
      ...listOf(secrets),
    ])
    .reduce((sum, text) => sum + textLength(Stack.of(scope), text).usual + PUNCTUATION, 0);
  return bytes > DIGEST_BYTES;
}

const listOf = (map: TextMap = {}): string[] =>
  Object.entries(map).flatMap(([name, value]) => (value === undefined ? [] : `${name}=${value}`));

/** Some settings of tasks are variables, and the command line reads them from the spec. */
const isSetting = (name: string): boolean => /^SYNKTI_(DATA_BUCKETS|PYTHON)(=|$)/.test(name);

function withoutVariables<T extends Program>(program: T): T {
  const settings = Object.entries(program.environment ?? {}).filter(([name]) => isSetting(name));
  return {
    ...program,
    environment: settings.length === 0 ? undefined : Object.fromEntries(settings),
    secrets: undefined,
  };
}
