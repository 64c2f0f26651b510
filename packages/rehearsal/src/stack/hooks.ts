/** Adapts the templates of clusters to one machine, for the emulator that deploys them. */
import { parseSpec } from '@synkti/core/spec/parse';
import { withDeregistrationDelay } from '@synkti/core/spec/spec';
import { DeployError, isObject, type Json, type JsonObject, type Standing, type TemplateHooks } from '@synkti/emulator';
import { hereOf, type NodePlan, nodeFilesDir, readUserData } from '../node/user-data.ts';
import { referencesIn, storedEnvironment } from '../service/outside-references.ts';
import { adaptSpec, type RehearsalOptions } from './adapt-spec.ts';
import { placesOf, specIn } from './places.ts';
import { withNodePackages } from './python-packages.ts';

type HookOptions = RehearsalOptions & {
  readonly portOf?: TemplateHooks['ports'];
  readonly isBooted?: boolean;
  /** True if tasks must not see more Python packages than on real nodes. */
  readonly hidesPackages?: boolean;
  /** Where that Python goes, if packages that refer to it outlast the emulator. */
  readonly pythonFolder?: string | undefined;
};

export const templateHooks = (options: HookOptions = {}): TemplateHooks => ({
  needs: placesOf,
  parameter: (value, { name, resources, portOf, parameterOf, runDir }) => {
    refuseInvalidSpec(name, value);
    const { plan, imageId } = machineOf(resources, value);
    const here = (path: string): string | null =>
      plan === null || options.isBooted === true ? null : hereOf(plan, path, nodeFilesDir(runDir));
    const buckets = (plan?.fetches ?? []).map(({ bucket }) => bucket);
    // The delay of the boot script goes into the spec, where it is shortened and takes precedence.
    const delay = plan?.environment.SYNKTI_DEREGISTRATION_DELAY_MS;
    const complete = withDeregistrationDelay(value, delay === undefined ? null : Number(delay));
    const adapted = adaptSpec(complete, options, {
      portOf,
      hereOf: here,
      storedOf: (digest) => storedEnvironment(digest, resources),
    });
    const isBooted = options.isBooted === true;
    const machine = {
      imageId,
      parameterOf,
      hasBootCommands: plan?.hasBootCommands === true,
      isBooted,
    };
    const packages =
      options.hidesPackages === true ? withNodePackages(adapted.value, machine, options.pythonFolder ?? runDir) : null;
    const skipped = isBooted ? [] : (plan?.skipped ?? []).map((text) => ({ text }));
    const changes = [...(packages?.changes ?? []), ...adapted.changes, ...skipped];
    return { value: (packages ?? adapted).value, changes, buckets, ...referencesIn(value, resources) };
  },
  // Other launch templates may contain any user data.
  checkUserData: (text, { name, tags }) => void (tags.includes('"synkti:cluster"') && readUserData(text, name)),
  keepLowPorts: options.docker === true,
  ...(options.portOf === undefined ? {} : { ports: options.portOf }),
});

/** Nodes would wait for a valid spec, so the rehearsal would time out without naming the cause. @throws DeployError */
function refuseInvalidSpec(parameter: string, value: string): void {
  const [, cluster] = /^\/synkti\/([^/]+)\/spec$/.exec(parameter) ?? [];
  if (cluster === undefined) return;
  const parsed = parseSpec(value);
  if (parsed.ok) return;
  throw new DeployError('PARAMETER', `The spec of the cluster ${cluster} is invalid: ${parsed.error}`);
}

/** Reads the AMI and the user data that the nodes of a spec boot with. */
function machineOf(resources: readonly Standing[], text: string): { plan: NodePlan | null; imageId: Json | undefined } {
  const launch = specIn(text)?.launch;
  const id = isObject(launch) ? launch.templateId : undefined;
  const data = resources.find(({ physicalId }) => physicalId === id)?.properties.LaunchTemplateData;
  const { UserData: userData, ImageId: imageId }: JsonObject = isObject(data) ? data : {};
  if (typeof id !== 'string' || typeof userData !== 'string') return { plan: null, imageId };
  return { plan: readUserData(Buffer.from(userData, 'base64').toString('utf8'), id), imageId };
}

/**
 * Finds the resources that a rehearsal needs: those of the clusters, their dependencies, and the listeners that forward
 * requests to them. Pure.
 */
export const requiredResources: NonNullable<TemplateHooks['required']> = (resources, dependencies) => {
  const found = new Set<string>();
  const add = (id: string): void => {
    if (found.has(id)) return;
    found.add(id);
    for (const needed of dependencies.get(id) ?? []) add(needed);
  };
  // The first nodes are launched last, so this resource depends on the whole cluster.
  for (const [id, { Type }] of resources) if (Type.startsWith('Custom::Synkti')) add(id);
  const groups = new Set([...found].filter((id) => resources.get(id)?.Type === `${BALANCING}TargetGroup`));
  for (const [id, { Type }] of resources) {
    if (!Type.startsWith(`${BALANCING}Listener`)) continue;
    if ([...(dependencies.get(id) ?? [])].some((needed) => groups.has(needed))) add(id);
  }
  return new Set([...found].filter((id) => NEEDED.test(resources.get(id)?.Type ?? '')));
};

/** The cluster needs only the names and values of other types, for example in environment variables. */
const NEEDED = /^(?:Custom::Synkti|AWS::(?:EC2|ElasticLoadBalancingV2|IAM|SSM)::)/;
const BALANCING = 'AWS::ElasticLoadBalancingV2::';
