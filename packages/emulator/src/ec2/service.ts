import { queryService } from '../wire/query-service.ts';
import type { Service } from '../wire/service.ts';
import { fleetActions } from './fleet-actions.ts';
import type { Ec2Host } from './host.ts';
import { instanceActions } from './instance-actions.ts';
import { placeActions } from './place-actions.ts';
import { settingActions } from './setting-actions.ts';
import { tagActions } from './tag-actions.ts';
import { templateActions } from './template-actions.ts';
import { typeActions } from './type-actions.ts';
import { volumeActions } from './volume-actions.ts';
import { vpcActions } from './vpc-actions.ts';

const ACTIONS = [
  fleetActions,
  instanceActions,
  placeActions,
  settingActions,
  tagActions,
  templateActions,
  typeActions,
  volumeActions,
  vpcActions,
];

/** EC2's API for the pure model in model/. */
export const ec2Service = (host: Ec2Host): Service =>
  queryService({
    name: 'ec2',
    protocol: 'ec2',
    namespace: 'http://ec2.amazonaws.com/doc/2016-11-15/',
    actions: new Map(ACTIONS.flatMap((actionsFor) => actionsFor(host))),
  });
