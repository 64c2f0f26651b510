import { queryService } from '../wire/query-service.ts';
import type { Service } from '../wire/service.ts';
import { balancerActions } from './actions-balancers.ts';
import { groupActions } from './actions-groups.ts';
import { ruleActions } from './actions-rules.ts';
import type { Elbv2 } from './elbv2.ts';

/** The API of Elastic Load Balancing v2. */
export const elbv2Service = (elb: Elbv2): Service =>
  queryService({
    name: 'elasticloadbalancing',
    protocol: 'query',
    namespace: 'http://elasticloadbalancing.amazonaws.com/doc/2015-12-01/',
    actions: new Map([...groupActions(elb), ...balancerActions(elb), ...ruleActions(elb)]),
    invalidCode: 'ValidationError',
  });
