import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import type { Run } from '../run.ts';
import { AwsError } from '../wire/error.ts';
import { jsonAction, jsonService, supported } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';

/** The value has one of the two forms. */
interface Value {
  readonly SecretString?: string | undefined;
  /** Base64, as in requests. */
  readonly SecretBinary?: string | undefined;
}

interface Version extends Value {
  readonly VersionId: string;
  readonly CreatedDate: Date;
}

/** The response for a version of a secret. */
interface VersionView extends Value {
  readonly ARN: string;
  readonly Name: string;
  readonly VersionId: string;
  readonly VersionStages?: readonly string[];
}

interface Secret {
  readonly name: string;
  readonly arn: string;
  readonly versions: Map<string, Version>;
  current: string;
  previous: string | null;
  readonly description: string | undefined;
  readonly created: Date;
  changed: Date;
  /** When the deletion was requested. Null: the secret is not scheduled for deletion. */
  deleted: Date | null;
}

const MAX_SECRETS = 10_000;
const MAX_PAGE = 100;
const MAX_BYTES = 65_536;
/** Secrets Manager deletes versions without a stage first. */
const MAX_VERSIONS = 100;
const SUFFIX = /-\w{6}$/;

/** The secrets of an account. The methods return the output of Secrets Manager's API. */
export class Secrets {
  readonly #run: Pick<Run, 'region' | 'accountId' | 'clock'>;
  readonly #secrets = new Map<string, Secret>();
  /** ARNs of secrets that do not exist yet, by name. */
  readonly #adopted = new Map<string, string>();

  constructor(run: Pick<Run, 'region' | 'accountId' | 'clock'>) {
    this.#run = run;
  }

  /** Sets the ARN of a secret before its creation. */
  adopt(name: string, arn: string): void {
    this.#adopted.set(name, arn);
  }

  /** Returns the names of the secrets that are not scheduled for deletion. */
  names(): string[] {
    return [...this.#secrets.values()].flatMap(({ name, deleted }) => (deleted === null ? name : []));
  }

  /** Finds a secret by its name or ARN. The ARN can lack the six characters that Secrets Manager adds. */
  find(id: string): Secret | null {
    const hasArn = ({ arn }: Secret): boolean => arn === id || arn.replace(SUFFIX, '') === id;
    return this.#secrets.get(id) ?? [...this.#secrets.values()].find(hasArn) ?? null;
  }

  /** @throws AwsError */
  create(name: string, value: Value & { readonly Description?: string | undefined }, token?: string): VersionView {
    if (!/^[A-Za-z0-9/_+=.@-]{1,512}$/.test(name)) {
      throw new AwsError('ValidationException', `'${name.slice(0, 150)}' is not a valid secret name`);
    }
    const version = this.#newVersion(value, token);
    const { VersionId } = version;
    const known = this.#secrets.get(name);
    if (known !== undefined) {
      if (known.deleted !== null) {
        throw new AwsError('InvalidRequestException', 'A secret with this name is marked for deletion.');
      }
      if (isRepeated(known, version)) return { ARN: known.arn, Name: name, VersionId };
      throw new AwsError('ResourceExistsException', `The secret ${name} already exists.`);
    }
    if (this.#secrets.size >= MAX_SECRETS) throw new AwsError('LimitExceededException', 'Too many secrets');
    const arn = this.#adopted.get(name) ?? this.#newArn(name);
    this.#adopted.delete(name);
    const versions = new Map([[VersionId, version]]);
    const dates = { created: version.CreatedDate, changed: version.CreatedDate, deleted: null };
    this.#secrets.set(name, {
      name,
      arn,
      description: value.Description,
      versions,
      current: VersionId,
      previous: null,
      ...dates,
    });
    return { ARN: arn, Name: name, VersionId };
  }

  read(id: string, versionId?: string, stage = 'AWSCURRENT'): VersionView {
    const secret = this.#usable(id);
    const staged = stage === 'AWSPREVIOUS' ? secret.previous : secret.current;
    const version = secret.versions.get(versionId ?? staged ?? '');
    if (version === undefined || !['AWSCURRENT', 'AWSPREVIOUS'].includes(stage)) {
      throw new AwsError('ResourceNotFoundException', "Secrets Manager can't find the specified secret value.");
    }
    return { ARN: secret.arn, Name: secret.name, VersionStages: stagesOf(secret, version.VersionId), ...version };
  }

  /** Moves AWSCURRENT to a new version. */
  put(id: string, value: Value, token?: string): VersionView {
    const secret = this.#usable(id);
    const version = this.#newVersion(value, token);
    const { VersionId } = version;
    if (!isRepeated(secret, version)) {
      secret.versions.set(VersionId, version);
      secret.previous = secret.current;
      secret.current = VersionId;
      secret.changed = version.CreatedDate;
      for (const old of [...secret.versions.keys()].slice(0, -MAX_VERSIONS)) {
        if (stagesOf(secret, old).length === 0) secret.versions.delete(old);
      }
    }
    return { ARN: secret.arn, Name: secret.name, VersionId, VersionStages: stagesOf(secret, VersionId) };
  }

  /** Deletes a secret after a recovery window; null for an immediate deletion. */
  delete(id: string, windowDays: number | null): object {
    const secret = this.find(id);
    const DeletionDate = new Date(this.#run.clock.wall() + (windowDays ?? 0) * 86_400_000);
    if (secret === null) {
      if (windowDays !== null) throw notFound();
      // A forced deletion succeeds without a secret, so that a cleanup can be repeated.
      const arn = id.startsWith('arn:') ? id : this.#newArn(id);
      return { ARN: arn, Name: arn.split(':').slice(6).join(':').replace(SUFFIX, ''), DeletionDate };
    }
    if (windowDays === null) this.#secrets.delete(secret.name);
    else secret.deleted ??= new Date(this.#run.clock.wall());
    return { ARN: secret.arn, Name: secret.name, DeletionDate };
  }

  /** Cancels a scheduled deletion. */
  restore(id: string): object {
    const secret = this.#existing(id);
    secret.deleted = null;
    return { ARN: secret.arn, Name: secret.name };
  }

  /** Also describes a secret that is scheduled for deletion. */
  describe(id: string): object {
    const secret = this.#existing(id);
    return { ...factsOf(secret), VersionIdsToStages: stagesByVersion(secret) };
  }

  /** Lists the secrets in the order of their creation. A filter matches the start of the name, with regard to case. */
  list({ Filters = [], IncludePlannedDeletion, MaxResults = MAX_PAGE, NextToken = '0' }: ListInput): object {
    if (!/^\d+$/.test(NextToken)) throw new AwsError('InvalidNextTokenException', 'The NextToken value is invalid.');
    const matches = [...this.#secrets.values()].filter(
      ({ name, deleted }) =>
        (deleted === null || IncludePlannedDeletion === true) &&
        Filters.every(({ Values }) => Values.some((prefix) => name.startsWith(prefix))),
    );
    const end = Number(NextToken) + MaxResults;
    const SecretList = matches
      .slice(Number(NextToken), end)
      .map((secret) => ({ ...factsOf(secret), SecretVersionsToStages: stagesByVersion(secret) }));
    return { SecretList, ...(end < matches.length ? { NextToken: String(end) } : {}) };
  }

  #existing(id: string): Secret {
    const secret = this.find(id);
    if (secret === null) throw notFound();
    return secret;
  }

  #usable(id: string): Secret {
    const secret = this.#existing(id);
    if (secret.deleted !== null) throw new AwsError('InvalidRequestException', 'The secret is marked for deletion.');
    return secret;
  }

  #newArn(name: string): string {
    const { region, accountId } = this.#run;
    return `arn:aws:secretsmanager:${region}:${accountId}:secret:${name}-${randomUUID().slice(0, 6)}`;
  }

  #newVersion({ SecretString, SecretBinary }: Value, token: string = randomUUID()): Version {
    if ((SecretString === undefined) === (SecretBinary === undefined)) {
      throw new AwsError('InvalidParameterException', 'Specify either SecretString or SecretBinary');
    }
    if (Buffer.byteLength(SecretString ?? SecretBinary ?? '') > MAX_BYTES) {
      throw new AwsError('InvalidParameterException', `A secret holds at most ${MAX_BYTES} bytes`);
    }
    return { VersionId: token, SecretString, SecretBinary, CreatedDate: new Date(this.#run.clock.wall()) };
  }
}

const notFound = (): AwsError =>
  new AwsError('ResourceNotFoundException', "Secrets Manager can't find the specified secret.");

/** A repeated call with the same token succeeds if its value is the same. @throws AwsError */
function isRepeated({ versions }: Secret, { VersionId, SecretString, SecretBinary }: Version): boolean {
  const known = versions.get(VersionId);
  if (known === undefined) return false;
  if (known.SecretString === SecretString && known.SecretBinary === SecretBinary) return true;
  throw new AwsError('ResourceExistsException', 'The ClientRequestToken was used for another value.');
}

const stagesOf = ({ current, previous }: Secret, versionId: string): string[] => [
  ...(current === versionId ? ['AWSCURRENT'] : []),
  ...(previous === versionId ? ['AWSPREVIOUS'] : []),
];

const factsOf = ({ arn, name, description, created, changed, deleted }: Secret): object => ({
  ARN: arn,
  Name: name,
  Description: description,
  CreatedDate: created,
  LastChangedDate: changed,
  DeletedDate: deleted ?? undefined,
});

const stagesByVersion = (secret: Secret): object =>
  Object.fromEntries([secret.current, secret.previous ?? []].flat().map((id) => [id, stagesOf(secret, id)]));

const NAME_FILTER = z.strictObject({
  Key: supported('name'),
  Values: z
    .array(
      z
        .string()
        .max(512)
        .regex(/^[\w :@/+=.-]*$/),
    )
    .min(1)
    .max(10),
});
const LIST_INPUT = {
  Filters: z.array(NAME_FILTER).max(10).optional(),
  IncludePlannedDeletion: z.boolean().optional(),
  MaxResults: z.number().int().min(1).max(MAX_PAGE).optional(),
  NextToken: z.string().optional(),
};
type ListInput = z.output<z.ZodObject<typeof LIST_INPUT>>;

const SecretId = z.string().min(1).max(2048);
const newValue = {
  SecretString: z.string().min(1).optional(),
  SecretBinary: z.string().optional(),
  ClientRequestToken: z.string().min(32).max(64).optional(),
};

/** Secrets Manager: create, describe, list, get, put, restore, and delete with or without a recovery window. */
export const secretsService = (secrets: Secrets): Service =>
  jsonService({
    name: 'secretsmanager',
    targetPrefix: 'secretsmanager',
    actions: {
      CreateSecret: jsonAction(
        {
          Name: z.string(),
          Description: z.string().optional(),
          KmsKeyId: z.string().optional(),
          Tags: z.array(z.strictObject({ Key: z.string(), Value: z.string() })).optional(),
          ...newValue,
        },
        (input) => secrets.create(input.Name, input, input.ClientRequestToken),
      ),
      DescribeSecret: jsonAction({ SecretId }, (input) => secrets.describe(input.SecretId)),
      ListSecrets: jsonAction(LIST_INPUT, (input) => secrets.list(input)),
      RestoreSecret: jsonAction({ SecretId }, (input) => secrets.restore(input.SecretId)),
      GetSecretValue: jsonAction(
        { SecretId, VersionId: z.string().optional(), VersionStage: z.string().optional() },
        (input) => secrets.read(input.SecretId, input.VersionId, input.VersionStage),
      ),
      PutSecretValue: jsonAction(
        { SecretId, VersionStages: z.tuple([supported('AWSCURRENT')]).optional(), ...newValue },
        (input) => secrets.put(input.SecretId, input, input.ClientRequestToken),
      ),
      DeleteSecret: jsonAction(
        {
          SecretId,
          RecoveryWindowInDays: z.number().int().min(7).max(30).optional(),
          ForceDeleteWithoutRecovery: z.boolean().default(false),
        },
        ({ SecretId: id, RecoveryWindowInDays: days, ForceDeleteWithoutRecovery: isForced }) => {
          if (isForced && days !== undefined) {
            throw new AwsError('InvalidParameterException', 'A forced deletion has no recovery window');
          }
          return secrets.delete(id, isForced ? null : (days ?? 30));
        },
      ),
    },
  });
