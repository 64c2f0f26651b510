/**
 * Handles the custom resource that stores a workload's environment variables in the bucket when they do not fit into
 * the spec. The object's key contains their digest, which the spec then refers to: see core/spec/variables.ts.
 */
import { createHash } from 'node:crypto';
import { runScript } from '@synkti/aws/fallback/run';
import { call } from '@synkti/core/cloud/script';
import { type RetryOptions, withRetries } from '@synkti/core/fallback/retry';
import { failed, type StackRequest, type StackResponse, succeeded } from '@synkti/core/fallback/stack';
import { Field, parsed } from '@synkti/core/spec/field';
import { parseVariables, variablesInProperty, variablesKey, variablesText } from '@synkti/core/spec/variables';
import type { HandlerParts } from './host.ts';

/** @param options how long to retry the write, because the function's permission may not have propagated yet */
export async function storeVariables(
  parts: HandlerParts,
  { type, contents, programs }: StackRequest,
  options: RetryOptions,
): Promise<StackResponse> {
  if (type === 'Delete') return succeeded('No action is necessary.');
  if (contents === null) return failed('The property Bucket is missing.');
  const text = parsed(() => variablesText(variablesInProperty(new Field('Programs', programs))));
  if (!text.ok) return failed(text.error);
  // Parse the text as the nodes will, so that a value that they would reject fails the deployment instead.
  const checked = parseVariables(text.value);
  if (!checked.ok) return failed(checked.error);
  const digest = createHash('sha256').update(text.value).digest('hex');
  const object = { bucket: contents.bucket, key: variablesKey(digest), body: text.value };
  const write = withRetries(() => call({ op: 'putObject', ...object }), options);
  const written = await runScript(write, parts);
  if (!written.ok) return failed(`Cannot write ${object.key}: ${written.error.code}: ${written.error.message}`);
  return { ...succeeded(`The variables are in ${object.key}.`), data: { Digest: digest } };
}
