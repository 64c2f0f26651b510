/**
 * Interrupts nodes with AWS Fault Injection Service (FIS): a template with one action, and an experiment that runs it.
 * The few calls are signed here with the session's credentials.
 *
 * @see https://docs.aws.amazon.com/fis/latest/APIReference/
 */
import { randomUUID } from 'node:crypto';
import { rememberCall } from '@synkti/aws/failed-call';
import { serviceUrl } from '@synkti/aws/hosts';
import { pause } from '@synkti/aws/pause';
import { signedCall } from '@synkti/aws/signed-call';
import type { Session } from '@synkti/client';

/** Maximum number of spot instances in one FIS target. */
export const MAX_TARGETS = 5;

export interface Experiment {
  readonly id: string;
  /** `pending`, `initiating`, `running`, `completed`, `stopping`, `stopped`, `failed`, or `cancelled`. */
  readonly status: string;
  readonly reason: string | null;
}

export const hasFailed = ({ status }: Experiment): boolean => ['failed', 'stopped', 'cancelled'].includes(status);

export interface Interruptions {
  readonly cluster: string;
  readonly instanceArns: readonly string[];
  readonly roleArn: string;
  /** CloudWatch alarms that stop the experiment. */
  readonly alarmArns: readonly string[];
}

/** @returns the template's ID */
export async function createTemplate(session: Session, request: Interruptions): Promise<string> {
  const { alarmArns } = request;
  const body = {
    clientToken: randomUUID(),
    description: `synkti drill of ${request.cluster}`,
    roleArn: request.roleArn,
    stopConditions:
      alarmArns.length === 0
        ? [{ source: 'none' }]
        : alarmArns.map((value) => ({ source: 'aws:cloudwatch:alarm', value })),
    targets: {
      nodes: { resourceType: 'aws:ec2:spot-instance', resourceArns: request.instanceArns, selectionMode: 'ALL' },
    },
    actions: {
      interrupt: {
        actionId: 'aws:ec2:send-spot-instance-interruptions',
        // The shortest value: FIS sends the notice immediately.
        parameters: { durationBeforeInterruption: 'PT2M' },
        targets: { SpotInstances: 'nodes' },
      },
    },
    tags: { 'synkti:cluster': request.cluster },
  };
  const answer = await call(session, 'CreateExperimentTemplate', 'POST', '/experimentTemplates', body);
  return String(at(answer, 'experimentTemplate').id);
}

export async function startExperiment(session: Session, templateId: string, cluster: string): Promise<Experiment> {
  const body = { clientToken: randomUUID(), experimentTemplateId: templateId, tags: { 'synkti:cluster': cluster } };
  return experimentIn(await call(session, 'StartExperiment', 'POST', '/experiments', body));
}

/** FIS can need this time until it can assume a new role. */
const NEW_ROLE_MS = 60_000;
const RETRY_MS = 5_000;

/** Repeats the start while FIS cannot assume the role. Returns null after an abort. */
export async function startWithNewRole(
  start: () => Promise<Experiment>,
  { say, signal }: { readonly say: (text: string) => void; readonly signal: AbortSignal },
  wait = pause,
): Promise<Experiment | null> {
  for (let waitedMs = 0; !signal.aborted; waitedMs += RETRY_MS) {
    try {
      return await start();
    } catch (error) {
      const isNewRole = error instanceof Error && error.message.startsWith('Unable to assume role');
      if (!isNewRole || waitedMs >= NEW_ROLE_MS) throw error;
      if (waitedMs === 0)
        say(`FIS cannot assume the role yet. This is normal for a new role, so retrying for ${NEW_ROLE_MS / 1_000} s.`);
      await wait(RETRY_MS, signal);
    }
  }
  return null;
}

export const getExperiment = async (session: Session, id: string): Promise<Experiment> =>
  experimentIn(await call(session, 'GetExperiment', 'GET', `/experiments/${id}`));

export const stopExperiment = async (session: Session, id: string): Promise<Experiment> =>
  experimentIn(await call(session, 'StopExperiment', 'DELETE', `/experiments/${id}`));

export const deleteTemplate = async (session: Session, id: string): Promise<void> =>
  void (await call(session, 'DeleteExperimentTemplate', 'DELETE', `/experimentTemplates/${id}`));

/** Makes a call that changes nothing. @throws if the caller, the account, or the Region cannot use FIS */
export const probeFis = async (session: Session): Promise<void> =>
  void (await call(session, 'ListExperimentTemplates', 'GET', '/experimentTemplates'));

type Json = Readonly<Record<string, unknown>>;

const at = (json: Json, key: string): Json => (json[key] ?? {}) as Json;

function experimentIn(answer: Json): Experiment {
  const one = at(answer, 'experiment');
  const { status, reason } = at(one, 'state');
  return { id: String(one.id), status: String(status), reason: typeof reason === 'string' ? reason : null };
}

const TIMEOUT_MS = 20_000;

async function call(session: Session, action: string, method: string, path: string, input?: object): Promise<Json> {
  const { region, endpoint } = session;
  const base = endpoint ?? serviceUrl('fis', region);
  const { credentials } = (await session.client('sts')).config;
  const content =
    input === undefined ? {} : { body: JSON.stringify(input), headers: { 'content-type': 'application/json' } };
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const url = new URL(path, base);
    const response = await signedCall({ service: 'fis', region, credentials, url, method, signal, ...content });
    const text = await response.text();
    if (response.ok) return JSON.parse(text) as Json;
    const code = response.headers.get('x-amzn-errortype')?.split(':')[0] ?? `Http${response.status}`;
    throw Object.assign(new Error(messageIn(text)), { name: code, $metadata: { httpStatusCode: response.status } });
  } catch (error) {
    rememberCall(error, { service: 'fis', action, input: input ?? {} });
    throw error;
  }
}

function messageIn(text: string): string {
  try {
    const { message, Message } = JSON.parse(text) as { message?: string; Message?: string };
    return message ?? Message ?? '';
  } catch {
    return text.slice(0, 300);
  }
}
