import type { Parameter } from '@aws-sdk/client-ssm';
import type { AwsBehavior } from '@synkti/aws/behavior';
import type { WallMs } from '@synkti/core/time';
import { z } from 'zod';
import type { Run } from '../run.ts';
import { AwsError } from '../wire/error.ts';
import { type JsonAction, jsonAction, jsonService, supported } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';

interface Version {
  readonly version: number;
  readonly type: 'String' | 'StringList' | 'SecureString';
  readonly value: string;
  readonly modifiedMs: WallMs;
  readonly labels: ReadonlySet<string>;
}

interface StoredParameter {
  readonly tier: 'Standard' | 'Advanced';
  /** Oldest first. */
  readonly versions: readonly Version[];
}

const MAX_PARAMETERS = 10_000;
const MAX_VERSIONS = 100;
/** Maximum length of standard and advanced parameters, in characters. */
const MAX_VALUE = { Standard: 4096, Advanced: 8192 } as const;
const parameterName = z.string().regex(/^[a-zA-Z0-9_.\-/:]{1,2048}$/);

export const newParameter = z.strictObject({
  Name: parameterName,
  Value: z.string().min(1),
  Type: z.enum(['String', 'StringList', 'SecureString']).optional(),
  Overwrite: z.boolean().default(false),
  Description: z.string().max(1024).optional(),
  Tier: z.enum(['Standard', 'Advanced', 'Intelligent-Tiering']).optional(),
  DataType: supported('text').optional(),
  Tags: z.array(z.strictObject({ Key: z.string(), Value: z.string() })).optional(),
});

/** The parameters of an account: versions, labels, and selectors (`name:version`). */
export class ParameterStore {
  readonly #run: Pick<Run, 'region' | 'accountId' | 'clock'>;
  readonly #doubleBraces: AwsBehavior['ssmDoubleBraces'];
  readonly #parameters = new Map<string, StoredParameter>();

  /** `doubleBraces`: how AWS handles a value with `{{`. */
  constructor(
    run: Pick<Run, 'region' | 'accountId' | 'clock'>,
    doubleBraces: AwsBehavior['ssmDoubleBraces'] = 'reject',
  ) {
    this.#run = run;
    this.#doubleBraces = doubleBraces;
  }

  names(): string[] {
    return [...this.#parameters.keys()].sort();
  }

  /**
   * Returns the latest version of a parameter, or that of `name:version` or `name:label`. Null when the parameter does
   * not exist. @throws AwsError
   */
  find(nameAndSelector: string): Parameter | null {
    const [, given = '', selector] = /^([^:]*)(?::(.*))?$/.exec(plainName(nameAndSelector)) ?? [];
    // The ARN of the parameter `name` ends with `/name`.
    const name = nameAndSelector.startsWith('arn:') && !this.#parameters.has(given) ? given.slice(1) : given;
    const versions = this.#parameters.get(name)?.versions;
    if (versions === undefined) return null;
    const found = versions.findLast(
      ({ version, labels }) => selector === undefined || String(version) === selector || labels.has(selector),
    );
    if (found === undefined) throw noVersion(name, selector ?? '');
    const { region, accountId } = this.#run;
    return {
      Name: name,
      Type: found.type,
      Value: found.value,
      Version: found.version,
      Selector: selector === undefined ? undefined : `:${selector}`,
      LastModifiedDate: new Date(found.modifiedMs),
      ARN: `arn:aws:ssm:${region}:${accountId}:parameter${name.startsWith('/') ? '' : '/'}${name}`,
      DataType: 'text',
    };
  }

  /** Returns false when the parameter does not exist. */
  delete(name: string): boolean {
    return this.#parameters.delete(plainName(name));
  }

  /** A label belongs to at most one version, so it moves from the others. @throws AwsError */
  relabel(nameOrArn: string, wanted: number | undefined, labels: readonly string[], add: boolean): Version {
    const name = plainName(nameOrArn);
    const parameter = this.#parameters.get(name);
    if (parameter === undefined) throw new AwsError('ParameterNotFound', `Parameter ${name} not found.`);
    const { versions } = parameter;
    const target = wanted === undefined ? versions.at(-1) : versions.find(({ version }) => version === wanted);
    if (target === undefined) throw noVersion(name, wanted ?? 0);
    const changed = versions.map((one) => {
      if (!add && one !== target) return one;
      const kept = [...one.labels].filter((label) => !labels.includes(label));
      return { ...one, labels: new Set(add && one === target ? [...kept, ...labels] : kept) };
    });
    this.#parameters.set(name, { ...parameter, versions: changed });
    return target;
  }

  /** Adds a version. @throws AwsError */
  put(input: z.output<typeof newParameter>): object {
    const name = plainName(input.Name);
    if (name.includes(':')) throw new AwsError('ValidationException', 'A parameter name cannot contain a colon');
    if (this.#doubleBraces !== 'accept' && input.Value.includes('{{')) {
      throw new AwsError(
        'ValidationException',
        'The value of a parameter cannot contain {{. Use another text, or escape it.',
      );
    }
    const known = this.#parameters.get(name);
    const tier = tierOf(input.Tier, known?.tier, input.Value);
    if (known !== undefined && !input.Overwrite) {
      throw new AwsError('ParameterAlreadyExists', 'The parameter already exists. Set Overwrite to replace it.');
    }
    if (known === undefined && this.#parameters.size >= MAX_PARAMETERS) {
      throw new AwsError('ParameterLimitExceeded', `An account holds at most ${MAX_PARAMETERS} parameters`);
    }
    const last = known?.versions.at(-1);
    const type = input.Type ?? last?.type;
    if (type === undefined) throw new AwsError('ValidationException', 'A new parameter needs a Type');
    const version = (last?.version ?? 0) + 1;
    const next: Version = { version, type, value: input.Value, modifiedMs: this.#run.clock.wall(), labels: new Set() };
    const versions = [...(known?.versions ?? []), next];
    const [oldest] = versions;
    if (versions.length > MAX_VERSIONS && oldest !== undefined && oldest.labels.size > 0) {
      throw new AwsError(
        'ParameterMaxVersionLimitExceeded',
        `You attempted to create a new version of ${name.replace(/^\//, '')} by calling the PutParameter API with the overwrite flag. Version ${oldest.version}, the oldest version, can\u2019t be deleted because it has a label associated with it. Move the label to another version of the parameter, and try again.`,
      );
    }
    this.#parameters.set(name, { tier, versions: versions.slice(-MAX_VERSIONS) });
    return { Version: version, Tier: tier };
  }
}

/**
 * SSM: Parameter Store, and the actions for documents and commands.
 * @param publicValue returns the value of a parameter that AWS publishes, or null
 */
export function ssmService(
  parameters: ParameterStore,
  commands: Readonly<Record<string, JsonAction>> = {},
  publicValue: (name: string) => string | null = () => null,
): Service {
  // AWS sends no message with this error.
  const notFound = (): AwsError => new AwsError('ParameterNotFound', '');
  return jsonService({
    name: 'ssm',
    targetPrefix: 'AmazonSSM',
    actions: {
      ...commands,
      GetParameter: jsonAction({ Name: parameterName, WithDecryption: z.boolean().optional() }, (input) => {
        const found = parameters.find(input.Name);
        if (found !== null) return { Parameter: found };
        const Value = publicValue(input.Name);
        if (Value === null) throw notFound();
        return { Parameter: { Name: input.Name, Type: 'String', Value, Version: 1, DataType: 'text' } };
      }),
      PutParameter: jsonAction(newParameter.shape, (input) => parameters.put(input)),
      DeleteParameter: jsonAction({ Name: parameterName }, (input) => {
        if (!parameters.delete(input.Name)) throw notFound();
        return {};
      }),
      LabelParameterVersion: jsonAction({ ...labelled, ParameterVersion: z.number().int().optional() }, (input) => {
        const { version } = parameters.relabel(input.Name, input.ParameterVersion, input.Labels, true);
        return { InvalidLabels: [], ParameterVersion: version };
      }),
      UnlabelParameterVersion: jsonAction({ ...labelled, ParameterVersion: z.number().int() }, (input) => {
        const { labels } = parameters.relabel(input.Name, input.ParameterVersion, input.Labels, false);
        return {
          RemovedLabels: input.Labels.filter((label) => labels.has(label)),
          InvalidLabels: input.Labels.filter((label) => !labels.has(label)),
        };
      }),
      GetParametersByPath: jsonAction(
        {
          Path: parameterName,
          Recursive: z.boolean().default(false),
          WithDecryption: z.boolean().optional(),
          MaxResults: z.number().int().min(1).max(10).default(10),
          NextToken: z.string().optional(),
        },
        (input) => {
          if (!input.Path.startsWith('/')) throw new AwsError('ValidationException', 'A path must start with /');
          const prefix = input.Path.endsWith('/') ? input.Path : `${input.Path}/`;
          const names = parameters
            .names()
            .filter((name) => name.startsWith(prefix) && (input.Recursive || !name.slice(prefix.length).includes('/')))
            .filter((name) => input.NextToken === undefined || name > input.NextToken);
          const page = names.slice(0, input.MaxResults);
          return {
            Parameters: page.map((name) => parameters.find(name)),
            NextToken: names.length > page.length ? page.at(-1) : undefined,
          };
        },
      ),
    },
  });
}

const noVersion = (name: string, version: string | number): AwsError =>
  new AwsError(
    'ParameterVersionNotFound',
    `Systems Manager could not find version ${version} of ${name}. Verify the version and try again.`,
  );

const labelled = {
  Name: parameterName,
  Labels: z
    .array(z.string().regex(/^(?!aws|ssm|\d)[\w.-]{1,100}$/i))
    .min(1)
    .max(10),
};

/** An overwrite never lowers the tier of a parameter. @throws AwsError when the value is too long. */
function tierOf(
  wanted: 'Standard' | 'Advanced' | 'Intelligent-Tiering' | undefined,
  current: StoredParameter['tier'] | undefined,
  value: string,
): StoredParameter['tier'] {
  const { length } = [...value];
  if (wanted === 'Standard' && current === 'Advanced') {
    throw new AwsError(
      'ValidationException',
      'This parameter uses the advanced-parameter tier. You can\u2019t downgrade a parameter from the advanced-parameter tier to the standard-parameter tier.',
    );
  }
  const isLong = wanted === 'Intelligent-Tiering' && length > MAX_VALUE.Standard;
  const tier = current === 'Advanced' || wanted === 'Advanced' || isLong ? 'Advanced' : 'Standard';
  if (length > MAX_VALUE[tier]) {
    throw new AwsError(
      'ValidationException',
      `${tier} tier parameters support a maximum parameter value of ${MAX_VALUE[tier]} characters.${
        tier === 'Standard'
          ? ' To create a larger parameter value, upgrade the parameter to use the advanced-parameter tier.'
          : ''
      }`,
    );
  }
  return tier;
}

/** Accepts an ARN instead of a name. */
function plainName(given: string): string {
  const match = /^arn:aws:ssm:[^:]*:[^:]*:parameter(\/.*)$/.exec(given);
  return match?.[1] ?? given;
}
