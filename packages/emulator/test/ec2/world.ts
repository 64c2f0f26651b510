import { seededRng } from '@synkti/core/rng';
import { type Context, monoMs, wallMs } from '@synkti/core/time';
import { createModel, DEFAULT_EC2 } from '../../src/ec2/model/state.ts';
import { createTemplate } from '../../src/ec2/model/templates.ts';
import type { Ec2Model, Ec2Options, FleetRequest } from '../../src/ec2/model/types.ts';

/** A model with three zones of two pools, a template, and a clock that tests control. */
export interface World {
  readonly model: Ec2Model;
  readonly templateId: string;
  now: number;
  ctx(): Context;
}

const EPOCH = Date.parse('2026-01-17T10:00:00Z');

export function world(options: Partial<Ec2Options> = {}, seed: number | string = 1): World {
  const rng = seededRng(seed);
  let address = 0;
  const zones = ['a', 'b', 'c'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
  const self: World = {
    now: 0,
    ctx: () => ({ nowMs: monoMs(self.now), wallMs: wallMs(EPOCH + self.now), rng }),
    templateId: '',
    model: undefined as never,
  };
  const model = createModel(
    {
      ...DEFAULT_EC2,
      region: 'us-east-1',
      zones,
      pools: zones.flatMap(({ name }, i) => [
        { instanceType: 'm5.large', zone: name, spotPrice: 0.03 + i / 1000, onDemandPrice: 0.096, capacity: null },
        { instanceType: 'c5.large', zone: name, spotPrice: 0.04 + i / 1000, onDemandPrice: 0.085, capacity: null },
      ]),
      nextAddress: () => `127.64.1.${++address}`,
      ...options,
    },
    self.ctx(),
  );
  const template = createTemplate(
    model,
    {
      name: 'nodes',
      description: null,
      data: {
        ImageId: 'ami-00000001',
        IamInstanceProfile: { Name: 'node' },
        MetadataOptions: { InstanceMetadataTags: 'enabled' },
      },
      tags: {},
    },
    self.ctx(),
  );
  return Object.assign(self, { model, templateId: template.templateId });
}

export function fleetRequest(at: World, token: string | undefined, more: Partial<FleetRequest> = {}): FleetRequest {
  return {
    ClientToken: token,
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: at.templateId, Version: '1' },
        Overrides: at.model.options.zones.map(({ subnetId }) => ({ InstanceType: 'm5.large', SubnetId: subnetId })),
      },
    ],
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'spot' },
    SpotOptions: { AllocationStrategy: 'price-capacity-optimized' },
    TagSpecifications: [{ ResourceType: 'instance', Tags: [{ Key: 'slot', Value: '3' }] }],
    ...more,
  };
}
