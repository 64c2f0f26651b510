/** Lets a caller change the deployment of a template. Without hooks, every value is deployed unchanged. */

import type { JsonObject } from '../json.ts';
import type { Graph } from './graph.ts';

/** An existing resource. */
export interface Standing {
  readonly logicalId: string;
  readonly type: string;
  /** With functions resolved. */
  readonly properties: JsonObject;
  /** Value of `Ref`. */
  readonly physicalId: string;
  readonly attributes: JsonObject;
  /** Private data of the resource type. */
  readonly memo: JsonObject;
}

export interface TemplateHooks {
  /**
   * Resources outside the stack that the template requires. The emulator creates them for the lifetime of the stack.
   */
  needs?(
    template: unknown,
    context: { readonly region: string; readonly parameters?: Readonly<Record<string, string>> },
  ): TemplateNeeds;
  /** Changes the value of an SSM parameter before it is written. @throws DeployError */
  parameter?(value: string, context: ParameterContext): AdaptedParameter;
  /** Checks the user data of a launch template with these tags. @throws DeployError */
  checkUserData?(text: string, template: { readonly name: string; readonly tags: string }): void;
  /**
   * Returns the IDs of the resources that must be real. Stubs replace others that the emulator cannot create. Without this
   * hook, such a resource fails the deployment.
   */
  required?(resources: ReadonlyMap<string, { readonly Type: string }>, dependencies: Graph): ReadonlySet<string>;
  /** Runs before a resource is created or updated. It can delay the resource, and a rejection fails it. */
  beforeResource?(logicalId: string): Promise<void>;
  /** Replaces ports of target groups and workloads, by the port in the template. */
  readonly ports?: Readonly<Record<number, number>>;
  /** Keep ports below 1024. By default, listeners and workloads use a higher port that does not require root. */
  readonly keepLowPorts?: boolean;
}

export interface TemplateNeeds {
  readonly pools: readonly { readonly instanceType: string; readonly zone: string }[];
  readonly subnets: readonly { readonly subnetId: string; readonly zone: string }[];
  readonly targetGroups: readonly { readonly arn: string; readonly healthPath: string }[];
}

export interface ParameterContext {
  readonly name: string;
  readonly resources: readonly Standing[];
  readonly portOf: (port: number) => number;
  /** Returns the value of another SSM parameter, or null if there is none. */
  readonly parameterOf: (name: string) => string | null;
  /** Folder of the emulator's run. */
  readonly runDir: string;
}

export interface AdaptedParameter {
  readonly value: string;
  /** One sentence for each difference. */
  readonly changes: readonly { readonly text: string; readonly kind?: string }[];
  /** Buckets of other stacks that the value refers to. */
  readonly buckets: readonly string[];
  /** Secrets that the value refers to, with the keys of their JSON objects. No key: the whole text. */
  readonly secrets: ReadonlyMap<string, readonly string[]>;
  /** The ARNs of SSM parameters that the value refers to. */
  readonly parameters?: readonly string[];
  /** The ARNs of IAM roles that the value refers to. */
  readonly roles?: readonly string[];
}

export const NO_NEEDS: TemplateNeeds = { pools: [], subnets: [], targetGroups: [] };
