/** Reads quotas from Service Quotas. `grantRead` allows only ListServiceQuotas, so all reads use that call. */
import { ListServiceQuotasCommand } from '@aws-sdk/client-service-quotas';
import type { Session } from '../account/session.ts';

export interface Quota {
  readonly code: string;
  readonly name: string;
  readonly value: number;
}

/** The codes of the vCPU quotas for Spot and On-Demand, by the letters with which the names of their types start. */
const VCPU_CODES: readonly (readonly [types: RegExp, codes: readonly string[]])[] = [
  [/^([acdhimrtz]|im|is)\d/, ['L-34B43A08', 'L-1216C47A']],
  [/^(g|gr|vt)\d/, ['L-3819A6DF', 'L-DB2E81BA']],
];

/** EC2 has thousands of quotas, and a page may have fewer than were asked for, or none. */
const MAX_PAGES = 2_000;

/** Returns the quota with this code, or all quotas of the service. AWS omits a quota that has only a default value. */
export async function listQuotas(session: Session, ServiceCode: string, QuotaCode?: string): Promise<Quota[]> {
  const client = await session.client('quotas');
  const quotas: Quota[] = [];
  let NextToken: string | undefined;
  for (let page = 0; page < MAX_PAGES; page++) {
    const answer = await client.send(
      new ListServiceQuotasCommand({ ServiceCode, QuotaCode, MaxResults: 100, NextToken }),
    );
    for (const { QuotaCode: code, QuotaName: name, Value: value } of answer.Quotas ?? []) {
      if (code === undefined || name === undefined || value === undefined) continue;
      if (code === QuotaCode) return [{ code, name, value }];
      if (QuotaCode === undefined) quotas.push({ code, name, value });
    }
    NextToken = answer.NextToken;
    if (!NextToken) return quotas;
  }
  throw new Error(`The list of quotas did not end after ${MAX_PAGES} pages.`);
}

/** Returns at least the vCPU quotas of these types. AWS adds quotas for new accelerators, so only the list has all codes. */
export async function readQuotas(session: Session, instanceTypes: readonly string[]): Promise<Quota[]> {
  const codes = instanceTypes.map((type) => VCPU_CODES.find(([types]) => types.test(type))?.[1]);
  const wanted = codes.includes(undefined) ? [undefined] : [...new Set(codes.flat())];
  const quotas = await Promise.all(wanted.map((code) => listQuotas(session, 'ec2', code)));
  return quotas
    .flat()
    .filter(({ name }) => /^(All .+ Spot Instance Requests|Running On-Demand .+ instances)$/.test(name));
}
