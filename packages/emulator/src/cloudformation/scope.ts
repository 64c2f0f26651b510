import type { Json } from '../json.ts';
import { DeployError } from './errors.ts';
import { attributeOf, type StackFacts } from './forms.ts';
import type { Standing } from './hooks.ts';
import { evaluate, NO_VALUE, type Scope } from './intrinsics.ts';
import type { Template } from './template.ts';

/** Resolves names during a deployment: parameters, pseudo parameters, and existing resources. */
export function stackScope(options: {
  readonly template: Template;
  readonly parameters: ReadonlyMap<string, Json>;
  readonly stack: StackFacts;
  readonly zones: readonly string[];
  readonly standing: (logicalId: string) => Standing | undefined;
  /** Exports of other stacks. */
  readonly exports: ReadonlyMap<string, string>;
}): Scope {
  const { template, parameters, stack, zones, standing, exports } = options;
  const decided = new Map<string, boolean | 'being decided'>();
  const needed = (id: string): Standing | undefined => {
    const found = standing(id);
    if (found === undefined && template.Resources.has(id)) {
      throw new DeployError('TEMPLATE', `The template refers to ${id}, but the condition of ${id} is false.`, id);
    }
    return found;
  };
  const scope: Scope = {
    mappings: template.Mappings,
    zones,
    ref: (name) => pseudo(name, stack) ?? parameters.get(name) ?? needed(name)?.physicalId,
    attribute: (id, name) => {
      const found = needed(id);
      if (found === undefined) return undefined;
      const value = attributeIn(found.attributes, name);
      if (value !== undefined) return value;
      if (!found.type.startsWith('Custom::') || found.memo.stub !== undefined) return attributeOf(found, name, stack);
      throw new DeployError('RESOURCE', `The function of ${id} (${found.type}) returned no attribute ${name}.`, id);
    },
    imported: (name) => {
      const value = exports.get(name);
      if (value !== undefined) return value;
      throw new DeployError('TEMPLATE', `No deployed stack exports ${name}. Deploy the stack that exports it first.`);
    },
    condition: (name) => {
      const known = decided.get(name);
      if (known === 'being decided') throw new DeployError('TEMPLATE', `The condition ${name} depends on itself.`);
      if (known !== undefined) return known;
      const declared = Object.hasOwn(template.Conditions, name) ? template.Conditions[name] : undefined;
      if (declared === undefined) throw new DeployError('TEMPLATE', `The template has no condition ${name}.`);
      decided.set(name, 'being decided');
      const holds = evaluate(declared, scope);
      decided.set(name, holds);
      return holds;
    },
  };
  return scope;
}

/** `Endpoint.Address` can be one key or nested objects. */
function attributeIn(attributes: Standing['attributes'], name: string): Json | undefined {
  if (Object.hasOwn(attributes, name)) return attributes[name];
  let at: Json | undefined = attributes;
  for (const part of name.split('.')) {
    if (typeof at !== 'object' || at === null || Array.isArray(at)) return undefined;
    const members = at as Standing['attributes'];
    at = Object.hasOwn(members, part) ? members[part] : undefined;
  }
  return at;
}

function pseudo(name: string, { accountId, region, name: stackName, id }: StackFacts) {
  const values: Readonly<Record<string, Json | typeof NO_VALUE>> = {
    'AWS::AccountId': accountId,
    'AWS::Region': region,
    'AWS::Partition': 'aws',
    'AWS::URLSuffix': 'amazonaws.com',
    'AWS::StackName': stackName,
    'AWS::StackId': id,
    'AWS::NotificationARNs': [],
    'AWS::NoValue': NO_VALUE,
  };
  return name.startsWith('AWS::') ? values[name] : undefined;
}
