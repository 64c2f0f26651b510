/**
 * Environment variables and references to secrets that are stored in the cluster's bucket instead of the spec. An SSM
 * parameter holds only 8 KB.
 *
 * The key of the object contains the SHA-256 of its text, and the workload in the spec has this digest. So a changed value
 * changes the revision of the nodes. Objects are never replaced or deleted, so
 * a rollback finds the former values.
 */

import type { Result } from '../result.ts';
import { type Field, read } from './field.ts';
import { secretReferences } from './secrets.ts';

const FORMAT = 1;

export const variablesKey = (digest: string): string => `variables/${digest}.json`;

type TextMap = Readonly<Record<string, string>>;

export interface Variables {
  readonly environment: TextMap;
  readonly secrets?: TextMap | undefined;
}

/** The variables of one container or process. `sidecar` is empty for the workload itself. */
export interface StoredVariables extends Variables {
  readonly sidecar: string;
}

export const variablesText = (programs: readonly StoredVariables[]): string =>
  JSON.stringify({ format: FORMAT, programs });

export const parseVariables = (text: string): Result<readonly StoredVariables[]> =>
  read('variables', text, (field) => {
    field.format(FORMAT);
    return field
      .at('programs')
      .list(0, 20)
      .map((one) => ({
        sidecar: one.at('sidecar').text(/^[\w-]*$/, 'the name of a sidecar'),
        environment: one.at('environment').textMap(),
        secrets: secretReferences(one.at('secrets')),
      }));
  });

/**
 * Reads the property `Programs` of the custom resource (lib/node/stored-variables.ts). It has lists of `NAME=value`,
 * because CloudFormation keeps their order, and would take a map with the name `Ref` for a function.
 */
export function variablesInProperty(field: Field): readonly StoredVariables[] {
  const mapOf = (list: Field): TextMap =>
    Object.fromEntries(
      list.list(0, 10_000).map((one) => {
        const text = one.text(/^[^=]+=/, 'NAME=value');
        return [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)];
      }),
    );
  return field.list(1, 20).map((one) => ({
    sidecar: one.at('Sidecar').absent ? '' : one.at('Sidecar').text(/^[\w-]+$/, 'the name of a sidecar'),
    environment: mapOf(one.at('Environment')),
    secrets: mapOf(one.at('Secrets')),
  }));
}

interface WithSidecars extends Variables {
  readonly sidecars?: readonly (Variables & { readonly name: string })[] | undefined;
}

/** Adds the stored variables to a workload and its sidecars. Variables in the spec take precedence. */
export function withVariables<W extends WithSidecars>(workload: W, programs: readonly StoredVariables[]): W {
  function completed<T extends Variables>(program: T, sidecar: string): T {
    const stored = programs.find((one) => one.sidecar === sidecar);
    const secrets = { ...stored?.secrets, ...program.secrets };
    return {
      ...program,
      environment: { ...stored?.environment, ...program.environment },
      ...(Object.keys(secrets).length === 0 ? {} : { secrets }),
    };
  }
  const sidecars = workload.sidecars?.map((one) => completed(one, one.name));
  return { ...completed(workload, ''), ...(sidecars === undefined ? {} : { sidecars }) };
}
