/**
 * AWS Fault Injection Service (REST, JSON) for drills: experiment templates that interrupt named spot instances, and
 * experiments. The notice has the configured duration instead of two minutes.
 */
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import type { Iam } from '../iam/iam.ts';
import { resourceTags } from '../iam/permissions/permission.ts';
import { parseJson } from '../json.ts';
import type { Run } from '../run.ts';
import { AwsError } from '../wire/error.ts';
import { supported, validated } from '../wire/json-service.ts';
import type { Service, WireRequest, WireResponse } from '../wire/service.ts';

const ACTION = 'aws:ec2:send-spot-instance-interruptions';
const RESOURCE = 'aws:ec2:spot-instance';
/** FIS's limit for named resources in a target. */
const MAX_TARGETS = 5;
const MAX_KEPT = 500;

const tags = z.record(z.string(), z.string()).optional();
const template = z.strictObject({
  clientToken: z.string().min(1),
  description: z.string().min(1).max(512),
  roleArn: z.string().regex(/^arn:[^:]+:iam::\d{12}:role\/.+$/),
  stopConditions: z.array(z.strictObject({ source: z.string(), value: z.string().optional() })).min(1),
  targets: z.record(
    z.string(),
    z.strictObject({
      resourceType: supported(RESOURCE),
      resourceArns: z
        .array(z.string().regex(/:instance\/i-[0-9a-f]{8,17}$/))
        .min(1)
        .max(MAX_TARGETS),
      selectionMode: supported('ALL'),
    }),
  ),
  actions: z.record(
    z.string(),
    z.strictObject({
      actionId: supported(ACTION),
      parameters: z.strictObject({ durationBeforeInterruption: supported('PT2M') }),
      targets: z.strictObject({ SpotInstances: z.string() }),
    }),
  ),
  tags,
});
const start = z.strictObject({ clientToken: z.string().min(1), experimentTemplateId: z.string(), tags });

interface Experiment {
  readonly id: string;
  readonly templateId: string;
  readonly startedMs: number;
  readonly failure: string | null;
}

/** Actions by method and path. `*` is an ID. */
const ACTIONS: Readonly<Record<string, string>> = {
  'POST /experimentTemplates': 'CreateExperimentTemplate',
  'GET /experimentTemplates': 'ListExperimentTemplates',
  'DELETE /experimentTemplates/*': 'DeleteExperimentTemplate',
  'POST /experiments': 'StartExperiment',
  'GET /experiments/*': 'GetExperiment',
  'DELETE /experiments/*': 'StopExperiment',
};

const actionOf = ({ method, path }: WireRequest): string | null =>
  ACTIONS[`${method} ${path.replace(/^(\/\w+)\/[^/]+$/, '$1/*')}`] ?? null;

/** `interrupt` sends a rebalance recommendation and the notice to an instance. AWS FIS sends both too. */
export function fisService(
  { clock, noticeMs, model }: Run,
  iam: Iam,
  interrupt: (instanceId: string) => void,
): Service {
  const templates = new Map<string, z.output<typeof template>>();
  const experiments = new Map<string, Experiment>();
  const found = <T>(map: ReadonlyMap<string, T>, id: string): T => {
    const one = map.get(id);
    if (one === undefined) throw new AwsError('ResourceNotFoundException', `${id.slice(0, 60)} does not exist`, 404);
    return one;
  };
  const shown = ({ id, templateId, startedMs, failure }: Experiment): object => {
    const over = clock.wall() - startedMs >= noticeMs;
    const state = failure !== null ? { status: 'failed', reason: failure } : { status: over ? 'completed' : 'running' };
    return { experiment: { id, experimentTemplateId: templateId, state, startTime: startedMs / 1_000 } };
  };
  /** Returns why a role that the emulator knows may not interrupt the instances, or null. */
  const denialFor = (roleArn: string, ids: readonly string[]): string | null => {
    if (iam.role(roleArn) === null) return null;
    const asks = ids.map((id) => ({
      action: 'ec2:SendSpotInstanceInterruptions',
      resource: `arn:aws:ec2:${model.options.region}:${model.options.accountId}:instance/${id}`,
      context: resourceTags(model.instances.get(id)?.record.tags ?? {}, 'ec2:ResourceTag'),
    }));
    const denial = iam.missing({ roleArn, session: 'fis', context: {} }, asks);
    return denial && `${roleArn} is not authorized to perform: ${denial.action}`;
  };
  const begin = (templateId: string): Experiment => {
    const { targets, roleArn } = found(templates, templateId);
    const assumeRole = { action: 'sts:AssumeRole', resource: roleArn, context: {} };
    // A role that the emulator does not know has no trust policy.
    if (iam.resourcePolicies(roleArn).length > 0 && !iam.isServiceAllowed('fis.amazonaws.com', assumeRole)) {
      throw new AwsError(
        'ValidationException',
        `Unable to assume role ${roleArn}. Check the trust policy grants access to 'fis.amazonaws.com'`,
      );
    }
    const ids = Object.values(targets).flatMap(({ resourceArns }) =>
      resourceArns.map((arn) => arn.split('/').at(-1) ?? ''),
    );
    const stray = ids.find((id) => {
      const record = model.instances.get(id)?.record;
      return record?.state !== 'running' || record.lifecycle !== 'spot';
    });
    const failure = stray === undefined ? denialFor(roleArn, ids) : `Target resolution returned empty set: ${stray}`;
    const one = { id: `EXP${randomUUID().slice(0, 13)}`, templateId, startedMs: clock.wall(), failure };
    if (failure === null) for (const id of ids) interrupt(id);
    experiments.set(one.id, one);
    return one;
  };
  return {
    name: 'fis',
    error: fisError,
    actionOf,
    handle: (request) => {
      const id = request.path.split('/').at(-1) ?? '';
      const checkRoom = (map: ReadonlyMap<string, unknown>, what: string): void => {
        if (map.size >= MAX_KEPT) throw new AwsError('ServiceQuotaExceededException', `Too many ${what}`, 402);
      };
      switch (actionOf(request)) {
        case 'CreateExperimentTemplate': {
          checkRoom(templates, 'templates');
          const newId = `EXT${randomUUID().slice(0, 13)}`;
          templates.set(newId, bodyOf(request, template));
          return answer({ experimentTemplate: { id: newId } });
        }
        case 'ListExperimentTemplates':
          return answer({ experimentTemplates: [...templates].map(([id, { tags }]) => ({ id, tags })) });
        case 'DeleteExperimentTemplate':
          found(templates, id);
          templates.delete(id);
          return answer({ experimentTemplate: { id } });
        case 'StartExperiment':
          checkRoom(experiments, 'experiments');
          return answer(shown(begin(bodyOf(request, start).experimentTemplateId)));
        case 'GetExperiment':
        // A notice cannot be canceled after it was sent.
        case 'StopExperiment':
          return answer(shown(found(experiments, id)));
        default: {
          const what = `${request.method} ${request.path.slice(0, 100)}`;
          throw new AwsError('UnknownOperationException', `The emulator does not support ${what}`, 404);
        }
      }
    },
  };
}

function bodyOf<S extends z.ZodType>({ body }: WireRequest, schema: S): z.output<S> {
  const json = parseJson(body.toString('utf8'));
  if (json === undefined) throw new AwsError('ValidationException', 'The body is not JSON');
  return validated(schema, json);
}

const answer = (value: object): WireResponse => ({
  status: 200,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(value),
});

const fisError = (status: number, code: string, message: string): WireResponse => ({
  status,
  headers: { 'content-type': 'application/json', 'x-amzn-errortype': code },
  body: JSON.stringify({ message }),
});
