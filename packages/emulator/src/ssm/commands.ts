import { randomUUID } from 'node:crypto';
import type { WallMs } from '@synkti/core/time';
import { z } from 'zod';
import type { Ec2Model } from '../ec2/model/types.ts';
import type { Iam } from '../iam/iam.ts';
import type { Instances } from '../instances.ts';
import type { ShellResult } from '../machines/shell.ts';
import type { Run } from '../run.ts';
import { AwsError, unsupportedParameter, unsupportedValue } from '../wire/error.ts';
import { type JsonAction, jsonAction, supported } from '../wire/json-service.ts';
import { type Document, type Documents, type FilledDocument, fillDocument } from './documents.ts';

/** The parts of the emulator that Run Command uses. */
interface CommandHost {
  readonly run: Run;
  readonly iam: Iam;
  readonly instances: Pick<Instances, 'machines' | 'release'>;
}

type Status = 'Pending' | 'InProgress' | 'Success' | 'Failed' | 'TimedOut' | 'Undeliverable';

interface Invocation {
  readonly instanceId: string;
  status: Status;
  result: ShellResult | null;
  endedMs: WallMs | null;
}

interface Command {
  readonly commandId: string;
  readonly document: Document;
  readonly comment: string;
  readonly requestedMs: WallMs;
  readonly invocations: readonly Invocation[];
}

const MAX_COMMANDS = 1_000;
/** Default timeout of a script. */
const RUN_MS = 3_600_000;
/** Only the latest version of a document exists, and it is the default version. */
const documentVersion = supported('$LATEST', '$DEFAULT').optional();
const instanceId = z.string().regex(/^i-[0-9a-f]{8,17}$/);

/** The instances on which commands run. */
interface CommandTargets {
  isManaged(instanceId: string): boolean;
  withTags(tags: Readonly<Record<string, readonly string[]>>): readonly string[];
  /** Returns null if the instance is unreachable. */
  run(instanceId: string, script: string, timeoutMs: number): Promise<ShellResult | null>;
}

/** SSM's documents and Run Command, for the instances of an emulator. */
export const commandActions = (documents: Documents, host: CommandHost): Readonly<Record<string, JsonAction>> =>
  commandActionsOn(documents, host.run.clock, {
    isManaged: (id) => isManaged(host, id),
    withTags: (tags) => instancesWith(host.run.model, tags),
    run: (id, script, timeoutMs) => runOn(host, id, script, timeoutMs),
  });

export function commandActionsOn(
  documents: Documents,
  clock: Run['clock'],
  targets: CommandTargets,
): Readonly<Record<string, JsonAction>> {
  const commands = new Map<string, Command>();
  const send = (document: Document, ids: readonly string[], comment: string, filled: FilledDocument): Command => {
    const command: Command = {
      commandId: randomUUID(),
      document,
      comment,
      requestedMs: clock.wall(),
      invocations: ids.map((id) => ({ instanceId: id, status: 'Pending', result: null, endedMs: null })),
    };
    commands.set(command.commandId, command);
    for (const key of commands.keys()) {
      if (commands.size <= MAX_COMMANDS) break;
      commands.delete(key);
    }
    for (const invocation of command.invocations) {
      invocation.status = 'InProgress';
      void targets.run(invocation.instanceId, filled.script, filled.timeoutMs ?? RUN_MS).then((result) => {
        invocation.result = result;
        invocation.status = statusOf(result);
        invocation.endedMs = clock.wall();
      });
    }
    return command;
  };
  return {
    ...documentActions(documents),
    SendCommand: jsonAction(
      {
        DocumentName: z.string(),
        DocumentVersion: documentVersion,
        InstanceIds: z.array(instanceId).max(50).default([]),
        Targets: z
          .array(z.strictObject({ Key: z.string(), Values: z.array(z.string()) }))
          .max(5)
          .default([]),
        Parameters: z.record(z.string(), z.array(z.string())).default({}),
        TimeoutSeconds: z.number().int().min(30).max(2_592_000).optional(),
        Comment: z.string().max(100).default(''),
        MaxConcurrency: z.string().optional(),
        MaxErrors: z.string().optional(),
      },
      (input) => {
        const document = documents.get(input.DocumentName);
        if (document === null) throw new AwsError('InvalidDocument', '');
        const filled = fillDocument(document, input.Parameters);
        const ids = new Set(input.InstanceIds);
        const tags: Record<string, readonly string[]> = {};
        for (const { Key, Values } of input.Targets) {
          if (Key === 'InstanceIds') for (const id of Values) ids.add(id);
          else if (Key.startsWith('tag:')) tags[Key.slice(4)] = Values;
          else throw unsupportedValue('Targets', Key, ['InstanceIds', 'tag:<key>']);
        }
        const bad = [...ids].find((id) => !targets.isManaged(id));
        if (bad !== undefined) {
          throw new AwsError('InvalidInstanceId', 'Instances not in a valid state for account');
        }
        if (Object.keys(tags).length > 0) {
          for (const id of targets.withTags(tags)) if (targets.isManaged(id)) ids.add(id);
        }
        const command = send(document, [...ids], input.Comment, filled);
        return { Command: commandOut(command) };
      },
    ),
    GetCommandInvocation: jsonAction(
      { CommandId: z.string(), InstanceId: instanceId, PluginName: z.string().optional() },
      (input) => {
        const command = commands.get(input.CommandId);
        const invocation = command?.invocations.find((one) => one.instanceId === input.InstanceId);
        if (command === undefined || invocation === undefined) {
          throw new AwsError(
            'InvocationDoesNotExist',
            `Invocation not found for ${input.CommandId}, ${input.InstanceId}`,
          );
        }
        return invocationOut(command, invocation);
      },
    ),
    ListCommandInvocations: jsonAction(
      {
        CommandId: z.string().optional(),
        InstanceId: instanceId.optional(),
        Details: z.boolean().optional(),
        MaxResults: z.number().int().min(1).max(50).optional(),
      },
      (input) => {
        const found = [...commands.values()]
          .filter(({ commandId }) => commandId === (input.CommandId ?? commandId))
          .flatMap((command) => command.invocations.map((one) => invocationOut(command, one)))
          .filter(({ InstanceId }) => InstanceId === (input.InstanceId ?? InstanceId));
        return { CommandInvocations: found.slice(0, input.MaxResults ?? 50) };
      },
    ),
  };
}

/** Runs a document on an instance; null when the node is unreachable. */
async function runOn(
  { run, instances }: CommandHost,
  instanceId: string,
  script: string,
  timeoutMs: number,
): Promise<ShellResult | null> {
  const machine = run.network.isDisconnected(instanceId) ? undefined : instances.machines?.get(instanceId);
  return (await machine?.shell(script, timeoutMs, () => instances.release(instanceId))) ?? null;
}

/**
 * Returns true when an instance runs and its role allows the SSM agent to register. Commands need the control channel.
 * The data channel is only for sessions.
 */
function isManaged({ run: { model }, iam }: CommandHost, instanceId: string): boolean {
  const record = model.instances.get(instanceId)?.record;
  if (record === undefined || record.state !== 'running') return false;
  // Without an instance profile, the account's Default Host Management applies.
  if (record.instanceProfile === null) return true;
  const { region, accountId } = model.options;
  const arn = `arn:aws:ec2:${region}:${accountId}:instance/${instanceId}`;
  const caller = {
    roleArn: iam.roleOfProfile(record.instanceProfile).arn,
    session: instanceId,
    context: { 'ec2:SourceInstanceARN': arn },
  };
  const asks = [
    { action: 'ssm:UpdateInstanceInformation', resource: arn, context: {} },
    { action: 'ssmmessages:CreateControlChannel', resource: '*', context: {} },
    { action: 'ssmmessages:OpenControlChannel', resource: '*', context: {} },
  ];
  return iam.missing(caller, asks) === null;
}

/** Returns the instances with one of the values for each tag. */
export const instancesWith = (model: Ec2Model, tags: Readonly<Record<string, readonly string[]>>): string[] =>
  [...model.instances.values()]
    .filter(({ record }) => Object.entries(tags).every(([key, values]) => values.includes(record.tags[key] ?? '\0')))
    .map(({ instanceId }) => instanceId);

function statusOf(result: ShellResult | null): Status {
  if (result === null) return 'Undeliverable';
  if (result.timedOut) return 'TimedOut';
  return result.exitCode === 0 ? 'Success' : 'Failed';
}

const documentActions = (documents: Documents): Readonly<Record<string, JsonAction>> => ({
  CreateDocument: jsonAction(
    {
      Name: z.string(),
      Content: z.string().min(1),
      DocumentType: z.string().default('Command'),
      DocumentFormat: supported('JSON').default('JSON'),
      TargetType: z.string().optional(),
      VersionName: z.string().optional(),
      Tags: z.array(z.strictObject({ Key: z.string(), Value: z.string() })).optional(),
    },
    (input) => ({
      DocumentDescription: described(
        documents.create(
          input.Name,
          input.DocumentType,
          input.Content,
          Object.fromEntries((input.Tags ?? []).map(({ Key, Value }) => [Key, Value])),
        ),
      ),
    }),
  ),
  UpdateDocument: jsonAction(
    {
      Name: z.string(),
      Content: z.string().min(1),
      DocumentVersion: documentVersion,
      DocumentFormat: z.string().optional(),
      TargetType: z.string().optional(),
      VersionName: z.string().optional(),
    },
    (input) => ({ DocumentDescription: described(documents.update(input.Name, input.Content)) }),
  ),
  DeleteDocument: jsonAction({ Name: z.string(), Force: z.boolean().optional() }, (input) => {
    documents.delete(input.Name);
    return {};
  }),
  DescribeDocument: jsonAction({ Name: z.string(), DocumentVersion: documentVersion }, (input) => ({
    Document: described(documents.find(input.Name)),
  })),
  GetDocument: jsonAction(
    {
      Name: z.string(),
      DocumentVersion: documentVersion,
      DocumentFormat: z.string().optional(),
    },
    (input) => {
      const document = documents.find(input.Name);
      return { ...described(document), Content: document.content };
    },
  ),
  ListDocuments: jsonAction(
    {
      Filters: z
        .array(z.strictObject({ Key: z.string(), Values: z.array(z.string()) }))
        .max(6)
        .default([]),
      MaxResults: z.number().int().min(1).max(50).optional(),
    },
    (input) => {
      const matches = (document: Document): boolean =>
        input.Filters.every(({ Key, Values }) => {
          if (Key === 'Owner')
            return Values.some((owner) => owner === 'Self' || owner === 'All' || owner === 'Private');
          if (Key === 'Name') return Values.some((prefix) => document.name.startsWith(prefix));
          if (Key === 'DocumentType') return Values.includes(document.type);
          if (Key.startsWith('tag:')) return Values.includes(document.tags[Key.slice(4)] ?? '\0');
          throw unsupportedParameter(`Filters ${Key.slice(0, 60)}`);
        });
      const found = documents.list().filter(matches);
      return { DocumentIdentifiers: found.slice(0, input.MaxResults ?? 50).map(described) };
    },
  ),
});

const described = ({ name, version, type }: Document) => ({
  Name: name,
  DocumentVersion: String(version),
  LatestVersion: String(version),
  DefaultVersion: String(version),
  DocumentType: type,
  DocumentFormat: 'JSON',
  Status: 'Active',
});

const commandOut = ({ commandId, document, comment, requestedMs, invocations }: Command): object => ({
  CommandId: commandId,
  DocumentName: document.name,
  DocumentVersion: String(document.version),
  Comment: comment,
  RequestedDateTime: requestedMs / 1000,
  InstanceIds: invocations.map((one) => one.instanceId),
  Status: 'Pending',
  StatusDetails: 'Pending',
  TargetCount: invocations.length,
  CompletedCount: 0,
  ErrorCount: 0,
});

const invocationOut = (command: Command, one: Invocation) => ({
  CommandId: command.commandId,
  InstanceId: one.instanceId,
  Comment: command.comment,
  DocumentName: command.document.name,
  Status: one.status === 'Undeliverable' ? 'TimedOut' : one.status,
  StatusDetails: one.status === 'Undeliverable' ? 'DeliveryTimedOut' : one.status,
  ResponseCode: one.result?.exitCode ?? -1,
  StandardOutputContent: one.result?.stdout.slice(0, 24_000) ?? '',
  StandardErrorContent: one.result?.stderr.slice(0, 8_000) ?? '',
  ExecutionEndDateTime: one.endedMs === null ? undefined : new Date(one.endedMs).toISOString(),
});
