/**
 * Writes `packages/emulator/src/cloudformation/resource-types.json` from AWS's published resource schemas. To update it:
 *
 *     npm install --no-save @aws-cdk/aws-service-spec && node scripts/resource-types.ts
 *
 * Each type has four parts, separated by semicolons: the identifiers in the value of `Ref`, the ARN without its partition
 * (`*` is the Region or the account of the stack), the properties that cannot be changed, and the attributes that are lists.
 */
import { writeFileSync } from 'node:fs';

interface ResourceSchema {
  readonly cloudFormationType: string;
  readonly primaryIdentifier?: readonly string[];
  readonly cfnRefIdentifier?: readonly string[];
  readonly arnTemplate?: string;
  readonly properties: Readonly<Record<string, { readonly causesReplacement?: string }>>;
  readonly attributes: Readonly<Record<string, { readonly type: { readonly type: string } }>>;
}

// The package is not a dependency, so TypeScript must not look for it.
const source = '@aws-cdk/aws-service-spec';
const { loadAwsServiceSpecSync } = await import(source);
const schemas: readonly ResourceSchema[] = loadAwsServiceSpecSync().all('resource');

const namesOf = <T>(members: Readonly<Record<string, T>>, isIncluded: (member: T) => boolean): string =>
  Object.keys(members)
    .filter((name) => isIncluded(members[name] as T))
    .sort()
    .join(' ');

const types = schemas.map((schema): [string, string] => [
  schema.cloudFormationType,
  [
    (schema.cfnRefIdentifier ?? schema.primaryIdentifier ?? []).join(' '),
    (schema.arnTemplate ?? '')
      .replace('arn:$' + '{Partition}:', '')
      .replace(/\$\{(Region|Account)\}/g, '*')
      .replaceAll('$', ''),
    namesOf(schema.properties, ({ causesReplacement }) => causesReplacement === 'yes'),
    namesOf(schema.attributes, ({ type }) => type.type === 'array'),
  ].join(';'),
]);
types.sort(([a], [b]) => (a < b ? -1 : 1));
const path = new URL('../packages/emulator/src/cloudformation/resource-types.json', import.meta.url);
writeFileSync(path, `${JSON.stringify(Object.fromEntries(types), null, 2)}\n`);
