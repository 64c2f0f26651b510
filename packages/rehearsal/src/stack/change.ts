/** Changes a template like an edit of the CDK app. Pure. */
import { ssmJson } from '@synkti/core/spec/spec';
import { UserError } from '@synkti/core/text/user-error';
import { isList, isObject, type Json, type JsonObject as Members } from '@synkti/emulator';
import { specIn } from './places.ts';

/**
 * Replaces a reference to a resource while the spec is parsed. The index of the reference is added. The digits are valid
 * in a text and as a number.
 */
const REFERENCE = 7_100_000_000_000;

/** Edits the spec of one cluster. Returns null if the template does not contain it. */
export function withSpec(template: unknown, cluster: string, edit: (spec: Members) => object): unknown {
  let found = false;
  const changed = mapResources(template, (resource) => {
    const properties = members(resource.Properties);
    const join = members(properties.Value)['Fn::Join'];
    const parts = isList(join) && isList(join[1]) ? join[1] : [properties.Value ?? null];
    const spec = specIn(parts.map((part, i) => (typeof part === 'string' ? part : REFERENCE + i)).join(''));
    if (spec?.cluster !== cluster) return resource;
    found = true;
    const edited = ssmJson(edit(spec))
      .split(/(71\d{11})/)
      .map((text, i) => (i % 2 === 0 ? text : (parts[Number(text) - REFERENCE] ?? text)));
    return { ...resource, Properties: { ...properties, Value: { 'Fn::Join': ['', edited] } } };
  });
  return found ? changed : null;
}

/** Changes the number of nodes in one cluster. @throws UserError */
export function withDesired(template: unknown, cluster: string, desired: number): unknown {
  const changed = withSpec(template, cluster, (spec) => ({ ...spec, desired }));
  if (changed !== null) return changed;
  throw new UserError(`--scale cannot change the cluster ${cluster}, because the template does not contain its spec.`);
}

/**
 * Changes the launch template: its nodes get a larger disk or detailed monitoring. The digest in the spec changes too, as the
 * construct would do.
 */
export function withNewLaunchTemplate(template: unknown, cluster: string): unknown {
  let found = 0;
  const digested = withSpec(template, cluster, ({ launch, ...spec }) => {
    const { templateDigest, ...rest } = members(launch);
    return {
      ...spec,
      launch: typeof templateDigest === 'string' ? { ...rest, templateDigest: `x${templateDigest}` } : rest,
    };
  });
  const changed = mapResources(digested ?? template, (resource) => {
    if (resource.Type !== 'AWS::EC2::LaunchTemplate') return resource;
    const properties = members(resource.Properties);
    const data = members(properties.LaunchTemplateData);
    if (!JSON.stringify(data).includes(`"Key":"synkti:cluster","Value":${JSON.stringify(cluster)}`)) return resource;
    found++;
    return { ...resource, Properties: { ...properties, LaunchTemplateData: { ...data, ...another(data) } } };
  });
  if (found > 0) return changed;
  throw new UserError(`--update needs a launch template, but the template has none for the cluster ${cluster}.`);
}

/** Makes a deployment end without the proof of its version, by giving the first stage of the wait a result. */
export const withoutWait = (template: unknown): unknown =>
  mapResources(template, (resource) => {
    const properties = members(resource.Properties);
    if (resource.Type !== 'Custom::SynktiProof' || properties.Previous !== 'pending') return resource;
    return { ...resource, Properties: { ...properties, Previous: 'The rehearsal watches the nodes itself.' } };
  });

/** Shortens the wait for a rollout that cannot finish, by making an earlier stage the last one. */
export function withShorterWait(template: unknown, scale: number): unknown {
  const isStage = ({ Type, Properties }: Members): boolean =>
    Type === 'Custom::SynktiProof' && members(Properties).IsWatched === true;
  const resources = members(members(template as Json).Resources);
  const numberOf = (stage: Members): number => {
    const previous = members(members(stage.Properties).Previous)['Fn::GetAtt'];
    return isList(previous) ? 1 + numberOf(members(resources[String(previous[0])])) : 1;
  };
  const stages = Math.max(0, ...Object.values(resources).map(members).filter(isStage).map(numberOf));
  return mapResources(template, (resource) =>
    isStage(resource) && numberOf(resource) >= stages * scale
      ? { ...resource, Properties: { ...members(resource.Properties), IsLast: true } }
      : resource,
  );
}

/** Returns a harmless change, because CloudFormation creates a new version of a launch template only if it differs. */
function another(data: Members): Members {
  const [first, ...rest] = Array.isArray(data.BlockDeviceMappings) ? (data.BlockDeviceMappings as Json[]) : [];
  const { VolumeSize, ...ebs } = members(members(first).Ebs);
  if (typeof VolumeSize === 'number') {
    return { BlockDeviceMappings: [{ ...members(first), Ebs: { ...ebs, VolumeSize: VolumeSize + 1 } }, ...rest] };
  }
  return { Monitoring: { Enabled: members(data.Monitoring).Enabled !== true } };
}

export const members = (value: Json | undefined): Members => (isObject(value) ? value : {});

export function mapResources(template: unknown, change: (resource: Members) => Json): unknown {
  const all = members(template as Json);
  const resources = Object.entries(members(all.Resources)).map(([id, one]) => [id, change(members(one))]);
  return { ...all, Resources: Object.fromEntries(resources) };
}
