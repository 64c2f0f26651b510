import { jsonAction, jsonService } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';
import type { Ec2Model } from './model/types.ts';

/** Reports the account's plan. It is the Free plan while the account has the lock `free-plan`: see `setLock`. */
export const freeTierService = (model: Ec2Model): Service =>
  jsonService({
    name: 'freetier',
    targetPrefix: 'AWSFreeTierService',
    actions: {
      GetAccountPlanState: jsonAction({}, () => ({
        accountId: model.options.accountId,
        accountPlanType: model.lock?.kind === 'free-plan' ? 'FREE' : 'PAID',
        accountPlanStatus: 'ACTIVE',
      })),
    },
  });
