/** Finds the secrets, parameters, and roles that the workloads refer to, so that the emulator can stub missing ones. */
import { Field, parsed } from '@synkti/core/spec/field';
import { parseSpec } from '@synkti/core/spec/parse';
import { isParameter, parseSecret } from '@synkti/core/spec/secrets';
import { type StoredVariables, variablesInProperty } from '@synkti/core/spec/variables';
import type { Standing } from '@synkti/emulator';

interface References {
  /** The ARNs of secrets, with the JSON keys that the workloads read. */
  readonly secrets: ReadonlyMap<string, readonly string[]>;
  readonly parameters: readonly string[];
  readonly roles: readonly string[];
}

const storedIn = (resources: readonly Standing[]): readonly StoredVariables[] =>
  resources
    .filter(({ type }) => type === 'Custom::SynktiVariables')
    .map(({ properties }) => parsed(() => variablesInProperty(new Field('Programs', properties.Programs))))
    .flatMap((programs) => (programs.ok ? programs.value : []));

/** Returns the environment variables of a workload's own program that are stored in the bucket with this digest. */
export const storedEnvironment = (digest: string, resources: readonly Standing[]): Readonly<Record<string, string>> =>
  storedIn(resources.filter(({ attributes }) => attributes.Digest === digest))[0]?.environment ?? {};

/** @param resources the resources of the stack, some of which store the variables of a workload */
export function referencesIn(text: string, resources: readonly Standing[]): References {
  const spec = parseSpec(text);
  const workloads = spec.ok ? spec.value.workloads : [];
  const stored = storedIn(resources);
  const sidecars = workloads.flatMap((one) => (one.kind === 'container' ? (one.sidecars ?? []) : []));
  const references = [...workloads, ...sidecars, ...stored].flatMap(({ secrets = {} }) => Object.values(secrets));
  const secrets = new Map<string, readonly string[]>();
  for (const { secretId, jsonKey } of references.flatMap((one) => parseSecret(one) ?? [])) {
    secrets.set(secretId, [...(secrets.get(secretId) ?? []), ...(jsonKey === null ? [] : [jsonKey])]);
  }
  return {
    secrets,
    parameters: references.filter(isParameter),
    roles: workloads.flatMap(({ roleArn }) => roleArn ?? []),
  };
}
