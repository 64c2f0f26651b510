/**
 * IDs and attributes of resources that the emulator records but does not run. AWS's resource schemas name the identifiers,
 * ARNs, and lists of each type. Other values follow from the names of the attributes.
 */
import { createHash, randomBytes } from 'node:crypto';
import { isList, type Json, type JsonObject } from '../json.ts';
import TYPES from './resource-types.json' with { type: 'json' };

export interface StackFacts {
  readonly name: string;
  readonly id: string;
  readonly region: string;
  readonly accountId: string;
}

interface Schema {
  /** The identifiers that `Ref` returns. */
  readonly ref: readonly string[];
  /** Without `arn:aws:`; `*` is the Region or account of the stack. */
  readonly arn: string;
  readonly immutable: readonly string[];
  readonly lists: readonly string[];
}

export function schemaOf(type: string): Schema {
  const [ref = '', arn = '', immutable = '', lists = ''] = (
    (TYPES as Readonly<Record<string, string>>)[type] ?? ''
  ).split(';');
  const words = (text: string): string[] => (text === '' ? [] : text.split(' '));
  return { ref: words(ref), arn, immutable: words(immutable), lists: words(lists) };
}

interface Described {
  readonly logicalId: string;
  readonly type: string;
  readonly properties: JsonObject;
}

/** Creates the value of `Ref` for a new resource. */
export function newPhysicalId(resource: Described, stack: StackFacts): string {
  const { type, properties } = resource;
  const { ref, immutable } = schemaOf(type);
  const suffix = randomBytes(8).toString('hex');
  const name = newName(resource, stack, suffix.slice(0, 12), 63);
  const part = (identifier: string): string => {
    const given = properties[identifier];
    if (typeof given === 'string' && given !== '') return given;
    if (/Arn$/i.test(identifier)) return ownArn(resource, stack, (one) => (/Id$/.test(one) ? idOf(one, suffix) : name));
    if (/Url$/.test(identifier)) {
      return `https://${type.split('::')[1]?.toLowerCase()}.${stack.region}.amazonaws.com/${stack.accountId}/${name}`;
    }
    if (/^(?:Public|Private)Ip$/.test(identifier)) return textValue(identifier, resource, name, stack);
    // A template can choose the values of properties, so they are names.
    return /Id$/.test(identifier) && !immutable.includes(identifier) ? ownId(type, identifier, suffix, stack) : name;
  };
  return ref.length === 0 ? name : ref.map(part).join('|');
}

/** Returns an attribute in the form that AWS documents. The same resource always has the same value. */
export function attributeOf(
  resource: Described & { readonly physicalId: string },
  name: string,
  stack: StackFacts,
): Json {
  const { type, properties, physicalId } = resource;
  const { ref, lists } = schemaOf(type);
  const given = properties[name];
  if (typeof given === 'string' || typeof given === 'number' || isList(given)) return given;
  const part = ref.indexOf(name);
  if (part >= 0) return ref.length === 1 ? physicalId : (physicalId.split('|')[part] ?? physicalId);
  const value = textValue(name, resource, physicalId, stack);
  return lists.includes(name) ? [value] : value;
}

/** Prefixes of IDs, by the end of the attribute's name without `Id`. */
const PREFIXES: readonly (readonly [RegExp, string])[] = [
  [/vpc$/i, 'vpc'],
  [/subnet$/i, 'subnet'],
  [/(?:security)?group$/i, 'sg'],
  [/routetable$/i, 'rtb'],
  [/natgateway$/i, 'nat'],
  [/internetgateway$/i, 'igw'],
  [/transitgateway$/i, 'tgw'],
  [/transitgatewayattachment$/i, 'tgw-attach'],
  [/vpcendpoint$/i, 'vpce'],
  [/networkacl$/i, 'acl'],
  [/networkinterface$/i, 'eni'],
  [/allocation$/i, 'eipalloc'],
  [/launchtemplate$/i, 'lt'],
  [/instance$/i, 'i'],
  [/volume$/i, 'vol'],
  [/image$/i, 'ami'],
  [/filesystem$/i, 'fs'],
  [/accesspoint$/i, 'fsap'],
  [/mounttarget$/i, 'fsmt'],
  [/peeringconnection$/i, 'pcx'],
];

/** `noun` can end in `Id`. Returns for example `subnet-0f3a...`, or digits for nouns without a prefix. */
export function idOf(noun: string, seed: string): string {
  const hex = createHash('sha256').update(`${noun} ${seed}`).digest('hex');
  const prefix = PREFIXES.find(([pattern]) => pattern.test(noun.replace(/Id$/, '')))?.[1];
  return prefix === undefined ? hex.slice(0, 10) : `${prefix}-${hex.slice(0, 17)}`;
}

function ownId(type: string, identifier: string, seed: string, { region }: StackFacts): string {
  const [, service = '', kind = ''] = type.split('::');
  const hex = createHash('sha256').update(seed).digest('hex');
  if (service === 'KMS') return [8, 12, 16, 20, 32].map((end, i, all) => hex.slice(all[i - 1] ?? 0, end)).join('-');
  if (type === 'AWS::Cognito::UserPool') return `${region}_${hex.slice(0, 9)}`;
  if (service === 'Route53') return `Z${hex.slice(0, 20).toUpperCase()}`;
  if (service === 'CloudFront') return `E${hex.slice(0, 13).toUpperCase()}`;
  return idOf(identifier === 'Id' ? kind : identifier, seed);
}

function ownArn({ type, properties }: Described, stack: StackFacts, nameOf: (placeholder: string) => string): string {
  const [, service = '', kind = ''] = type.split('::');
  const { arn } = schemaOf(type);
  const form = arn === '' ? `${service.toLowerCase()}:*:*:${kind.toLowerCase()}/{Name}` : arn;
  const [namespace, region, account, ...rest] = form.split(':');
  const path = rest.join(':').replace(/\{(\w+)\}/g, (_, name: string) => {
    const given = properties[name] ?? properties.Name;
    return typeof given === 'string' ? given.replace(/^\//, '') : nameOf(name);
  });
  const here = (part: string | undefined, value: string): string => (part === '*' ? value : (part ?? ''));
  return `arn:aws:${namespace}:${here(region, stack.region)}:${here(account, stack.accountId)}:${path}`;
}

/** Default ports of database engines. */
const PORTS: readonly (readonly [RegExp, string])[] = [
  [/postgres/, '5432'],
  [/mysql|maria/, '3306'],
  [/redis|valkey/, '6379'],
  [/memcached/, '11211'],
  [/docdb/, '27017'],
  [/neptune/, '8182'],
  [/oracle/, '1521'],
  [/sqlserver/, '1433'],
  [/redshift/, '5439'],
];

function textValue(name: string, resource: Described, physicalId: string, stack: StackFacts): string {
  const { type, properties } = resource;
  const [, service = '', kind = ''] = type.split('::');
  const last = name.split('.').at(-1) ?? name;
  // The name in an ARN or URL.
  const own = /^(?:arn:|https?:)/.test(physicalId) ? (physicalId.split(/[:/]/).at(-1) ?? '') : physicalId;
  const host = `${own.toLowerCase()}.${service.toLowerCase()}.${stack.region}.amazonaws.com`;
  if (/Arn$/i.test(last)) {
    const isOwn = name === last && kind.toLowerCase().endsWith(last.slice(0, -3).toLowerCase());
    if (isOwn)
      return physicalId.startsWith('arn:') ? physicalId : ownArn(resource, stack, () => own.replace(/^\//, ''));
    const noun = last.slice(0, -3).toLowerCase();
    const owner = noun.endsWith('secret') ? 'secretsmanager' : service.toLowerCase();
    return `arn:aws:${owner}:${stack.region}:${stack.accountId}:${noun}${owner === 'secretsmanager' ? ':' : '/'}${own}`;
  }
  if (/Port$/i.test(last)) {
    const engine = `${properties.Engine ?? ''} ${service}`.toLowerCase();
    return String(properties.Port ?? PORTS.find(([pattern]) => pattern.test(engine))?.[1] ?? 443);
  }
  if (/Cidr(?:Block)?s?$/i.test(last)) return /v6/i.test(last) ? '2001:db8:1234:1a00::/56' : '10.0.0.0/16';
  if (/Ip(?:Address(?:es)?)?$/.test(last)) return '203.0.113.10';
  if (/(?:Url|Uri)$/i.test(last)) return `https://${host}`;
  if (/(?:Address|Endpoint|DomainName|DNSName|Domain|Servers)$/i.test(last)) return host;
  if (/Ids?$/.test(last)) {
    const noun = last.replace(/Ids?$/, '');
    return kind.toLowerCase().endsWith(noun.toLowerCase()) ? own : idOf(noun, physicalId);
  }
  if (/(?:Version|Capacity|Count|Number|Size)$/.test(last)) return '1';
  if (/(?:Time|Date|Timestamp|At)$/.test(last)) return '2026-01-01T00:00:00Z';
  if (/(?:Status|State)$/.test(last)) return 'available';
  return /(?:SecurityGroup|NetworkAcl)s?$/.test(last) ? idOf(last.replace(/s$/, ''), physicalId) : own;
}

/**
 * Returns a physical name as CloudFormation does: `<stack>-<logical id>-<suffix>`. If the name is too long, the stack
 * name and the logical ID are truncated; the logical ID keeps at least half of the remaining length.
 */
export function newName(
  { logicalId, type }: Pick<Described, 'logicalId' | 'type'>,
  stack: Pick<StackFacts, 'name'>,
  suffix: string,
  maxLength: number,
): string {
  const room = maxLength - suffix.length - 2;
  const start = stack.name.slice(0, Math.max(Math.floor(room / 2), room - logicalId.length));
  const name = `${start.replace(/-$/, '')}-${logicalId.slice(0, room - start.length)}-${suffix}`;
  const isLowerCase = /^AWS::(RDS|DocDB|Neptune|ElastiCache|S3|OpenSearchService|Redshift)::/.test(type);
  return isLowerCase ? name.toLowerCase() : name;
}
