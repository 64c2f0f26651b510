import { isList, isObject, type Json, type JsonObject } from '../json.ts';
import { DeployError } from './errors.ts';

/** Properties that change neither the names nor the behavior of resources in the emulator. */
const HARMLESS: ReadonlySet<string> = new Set(
  `AccessControl AllowedPattern AlpnPolicy ApplicationLogLevel Architectures BlockPublicPolicy BucketEncryption Certificates
  DataType DeletionProtection Description EphemeralStorage Groups HealthCheckEnabled KmsDataKeyReusePeriodSeconds KmsKeyArn
  KmsKeyId KmsMasterKeyId ListenerAttributes LogFormat LoggingConfiguration MaxSessionDuration MaximumMessageSize
  MetricsConfig MutualAuthentication Order OwnershipControls PublicAccessBlockConfiguration Qualifier RecursiveLoop
  RedirectConfig RedriveAllowPolicy ReplicaRegions RoleArn RuntimeManagementConfig SourceKMSKeyArn SqsManagedSseEnabled
  SslPolicy SystemLogLevel Tags TargetGroupStickinessConfig TargetType TracingConfig UpdateMethod Users VersionName VpcConfig
  Weight`.split(/\s+/),
);

/**
 * Reads the properties of a resource, with functions resolved, and records which ones its resource type ignores. Like
 * CloudFormation, it accepts "80" for 80 and "true" for true.
 */
export class Props {
  readonly #all: JsonObject;
  readonly #where: string;
  readonly #logicalId: string;
  readonly #read = new Set<string>();
  readonly #inner: Props[] = [];

  constructor(all: JsonObject, where: string, logicalId: string) {
    this.#all = all;
    this.#where = where;
    this.#logicalId = logicalId;
  }

  /** All properties, for resource types that pass them on. */
  get all(): JsonObject {
    for (const name of Object.keys(this.#all)) this.#read.add(name);
    return this.#all;
  }

  has(name: string): boolean {
    return this.#all[name] !== undefined;
  }

  json(name: string): Json | undefined {
    this.#read.add(name);
    return this.#all[name];
  }

  text(name: string): string | undefined {
    const value = this.json(name);
    if (value === undefined) return undefined;
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value);
    throw this.#bad(name, 'must be a string');
  }

  required(name: string): string {
    const value = this.text(name);
    if (value === undefined || value === '') throw this.#bad(name, 'is required');
    return value;
  }

  number(name: string): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = Number(text);
    if (text.trim() === '' || !Number.isFinite(value)) throw this.#bad(name, 'must be a number');
    return value;
  }

  boolean(name: string): boolean | undefined {
    const text = this.text(name)?.toLowerCase();
    if (text === undefined) return undefined;
    if (text !== 'true' && text !== 'false') throw this.#bad(name, 'must be true or false');
    return text === 'true';
  }

  texts(name: string): string[] {
    const value = this.json(name) ?? [];
    if (isList(value) && value.every((item) => typeof item === 'string')) return [...value];
    throw this.#bad(name, 'must be a list of strings');
  }

  /** Returns an empty one when the property is absent. */
  struct(name: string): Props {
    const value = this.json(name) ?? {};
    if (!isObject(value)) throw this.#bad(name, 'must be an object');
    return this.#within(value, name);
  }

  structs(name: string): Props[] {
    const value = this.json(name) ?? [];
    if (!isList(value)) throw this.#bad(name, 'must be a list');
    return value.map((item, i) => {
      if (!isObject(item)) throw this.#bad(`${name}[${i}]`, 'must be an object');
      return this.#within(item, `${name}[${i}]`);
    });
  }

  /** `Tags`, as a list or as an object. */
  tagList(): { Key: string; Value: string }[] {
    const value = this.json('Tags');
    if (isObject(value)) return Object.entries(value).map(([Key, one]) => ({ Key, Value: String(one) }));
    return this.structs('Tags').map((one) => ({ Key: one.required('Key'), Value: one.text('Value') ?? '' }));
  }

  tags(): Record<string, string> {
    return Object.fromEntries(this.tagList().map(({ Key, Value }) => [Key, Value]));
  }

  /** Names of the properties that the resource type ignored, although they can matter. */
  ignored(immutable: readonly string[]): string[] {
    const own = Object.keys(this.#all).filter(
      (name) => !this.#read.has(name) && !HARMLESS.has(name) && !immutable.includes(name),
    );
    return [...own, ...this.#inner.flatMap((inner) => inner.ignored([]))];
  }

  unsupported(name: string, why: string): DeployError {
    return new DeployError('UNSUPPORTED', `${this.#where}: ${name} ${why}.`, this.#logicalId);
  }

  #within(value: JsonObject, name: string): Props {
    const inner = new Props(value, `${this.#where}, ${name}`, this.#logicalId);
    this.#inner.push(inner);
    return inner;
  }

  #bad(name: string, why: string): DeployError {
    return new DeployError('TEMPLATE', `${this.#where}: ${name} ${why}.`, this.#logicalId);
  }
}
