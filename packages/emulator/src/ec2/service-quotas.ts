/** The API of Service Quotas for EC2's vCPU quotas and the number of VPCs. A request for an increase stays pending. */
import { randomUUID } from 'node:crypto';
import type { RequestedServiceQuotaChange, ServiceQuota } from '@aws-sdk/client-service-quotas';
import { z } from 'zod';
import { AwsError } from '../wire/error.ts';
import { jsonAction, jsonService, supported } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';
import type { Ec2Model } from './model/types.ts';

const STANDARD = 'Standard (A, C, D, H, I, M, R, T, Z)';
const GROUPS: readonly (readonly [families: string, spotCode: string, onDemandCode: string])[] = [
  [STANDARD, 'L-34B43A08', 'L-1216C47A'],
  ['G and VT', 'L-3819A6DF', 'L-DB2E81BA'],
  ['P', 'L-7212CCBC', 'L-417A185B'],
  ['Inf', 'L-B5D1601B', 'L-1945791B'],
  ['X', 'L-E3A00192', 'L-7295265B'],
];
/** The value that stands for no limit. */
const UNLIMITED = 100_000;

const SERVICE_NAMES = {
  ec2: 'Amazon Elastic Compute Cloud (Amazon EC2)',
  vpc: 'Amazon Virtual Private Cloud (Amazon VPC)',
};
type ServiceCode = keyof typeof SERVICE_NAMES;

function quotasOf({ quotas, options, settings }: Ec2Model, ServiceCode: ServiceCode): ServiceQuota[] {
  const quota = (QuotaCode: string, QuotaName: string, value: number | null): ServiceQuota => ({
    ServiceCode,
    ServiceName: SERVICE_NAMES[ServiceCode],
    QuotaArn: `arn:aws:servicequotas:${options.region}:${options.accountId}:${ServiceCode}/${QuotaCode}`,
    QuotaCode,
    QuotaName,
    Value: value ?? UNLIMITED,
    Unit: 'None',
    Adjustable: true,
    GlobalQuota: false,
    QuotaAppliedAtLevel: 'ACCOUNT',
  });
  if (ServiceCode === 'vpc') return [quota('L-F678F1CE', 'VPCs per Region', settings.vpcQuota)];
  return GROUPS.flatMap(([families, spotCode, onDemandCode]) => {
    const group = families === STANDARD ? 'standard' : 'other';
    return [
      quota(spotCode, `All ${families} Spot Instance Requests`, quotas.spot[group]),
      quota(onDemandCode, `Running On-Demand ${families} instances`, quotas['on-demand'][group]),
    ];
  });
}

export function serviceQuotasService(model: Ec2Model, wallMs: () => number): Service {
  const named = { ServiceCode: supported('ec2', 'vpc'), QuotaCode: z.string() };
  const find = (service: ServiceCode, code: string): ServiceQuota => {
    const found = quotasOf(model, service).find(({ QuotaCode }) => QuotaCode === code);
    if (found !== undefined) return found;
    throw new AwsError('NoSuchResourceException', 'The request failed because the specified quota does not exist.');
  };
  const paging = { MaxResults: z.number().int().min(1).max(100).default(100), NextToken: z.string().default('0') };
  return jsonService({
    name: 'servicequotas',
    targetPrefix: 'ServiceQuotasV20190624',
    actions: {
      ListServiceQuotas: jsonAction({ ...named, QuotaCode: z.string().optional(), ...paging }, (input) => {
        const { ServiceCode, QuotaCode, MaxResults, NextToken } = input;
        if (!/^\d+$/.test(NextToken)) throw new AwsError('InvalidPaginationTokenException', 'The token is not valid.');
        const all = quotasOf(model, ServiceCode).filter((one) => (QuotaCode ?? one.QuotaCode) === one.QuotaCode);
        const end = Number(NextToken) + MaxResults;
        return { Quotas: all.slice(Number(NextToken), end), ...(end < all.length && { NextToken: String(end) }) };
      }),
      GetServiceQuota: jsonAction(named, ({ ServiceCode, QuotaCode }) => ({ Quota: find(ServiceCode, QuotaCode) })),
      RequestServiceQuotaIncrease: jsonAction({ ...named, DesiredValue: z.number() }, (input) => {
        const { ServiceCode, QuotaCode, DesiredValue } = input;
        const { Value = 0, Adjustable: _, QuotaAppliedAtLevel: __, ...quota } = find(ServiceCode, QuotaCode);
        if (DesiredValue <= Value) {
          throw new AwsError('IllegalArgumentException', 'The desired value must be greater than the current value.');
        }
        const request = { Id: randomUUID(), DesiredValue, Status: 'PENDING', Created: new Date(wallMs()) } as const;
        return { RequestedQuota: { ...quota, ...request } satisfies RequestedServiceQuotaChange };
      }),
    },
  });
}
