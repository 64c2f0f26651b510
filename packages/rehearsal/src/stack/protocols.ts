/** Finds target groups with a protocol that the requests of a rehearsal do not use. Pure. */

import type { Json, JsonObject } from '@synkti/emulator';
import type { FailedCheck } from '../service/service-log.ts';
import type { FoundStack } from './assembly.ts';
import { members } from './change.ts';

const NAMES: Readonly<Record<string, string>> = { GRPC: 'gRPC', HTTP2: 'HTTP/2' };

/** The protocol in the properties of a target group, or null if it is HTTP/1.1. */
export const otherProtocolOf = ({ ProtocolVersion }: JsonObject): string | null =>
  NAMES[String(ProtocolVersion)] ?? null;

export const protocolRemarks = ({ template, before }: Pick<FoundStack, 'template' | 'before'>): string[] =>
  [template, ...before.map((stack) => stack.template)]
    .flatMap((one) => Object.entries(members(members(one as Json).Resources)))
    .flatMap(([id, resource]) => {
      const protocol = otherProtocolOf(members(members(resource).Properties));
      return protocol === null
        ? []
        : `The target group ${id} uses ${protocol}, and the rehearsal cannot send such requests. It counts a target as healthy if its port accepts connections, and checks everything except these requests.`;
    });

/**
 * Explains why the agent's health check of such a service fails. Null: there is no such service, or it does not listen yet.
 *
 * @param problem the last failed health check
 */
export const otherProtocolHint = (remarks: readonly string[], problem: FailedCheck | null): string | null =>
  remarks.length === 0 || problem === null || !/^(HPE_|ECONNRESET)/.test(problem.errorCode ?? '')
    ? null
    : ` The last failed check was ${problem.text}. The agent sends HTTP/1.1, which a server for gRPC or HTTP/2 may not answer, also on AWS. Remove healthCheck.path, so that only the target group checks the service, or use healthCheck.port or healthCheck.command.`;
