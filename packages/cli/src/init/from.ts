/** `synkti init tasks --from NAME`: the app of a cluster that `up` has deployed. */

import { clusterNameIn } from '@synkti/client';
import { readIdentity } from '@synkti/client/doctor';
import { isDeployed, recordOf, requireUpStack, upgradeFirstError } from '@synkti/client/up';
import { shellWord } from '@synkti/core/text/split-command';
import type { SessionFlags } from '../flags.ts';
import { withSession } from '../session.ts';
import { appContext, appSource } from '../up/app.ts';
import { type App, appOf } from './apps.ts';
import type { OwnPackage } from './own-package.ts';

/** @throws UserError */
export function appOfCluster(name: string, flags: SessionFlags, { root, version }: OwnPackage): Promise<App> {
  const cluster = clusterNameIn({ cluster: name }) ?? name;
  return withSession(flags, async (session) => {
    const { account } = await readIdentity(session);
    const found = await requireUpStack(session, cluster, account);
    const record = recordOf(found, version);
    // The first deployment of the app would otherwise be an upgrade, which replaces the nodes.
    if (isDeployed(found) && record.release !== version) throw upgradeFirstError(cluster, record.release, version);
    const deployed = { cluster, account, region: session.region, record };
    const usual = appOf('tasks', cluster, root);
    const files = [
      ...usual.files.map((file) => (file.path === 'app.ts' ? { ...file, text: appSource(deployed, root) } : file)),
      { path: 'cdk.context.json', text: appContext(deployed), purpose: 'the zones of the cluster; commit it' },
    ];
    const given = { AWS_PROFILE: flags.profile, AWS_REGION: flags.region, AWS_ENDPOINT_URL: flags.endpoint };
    const variables = Object.entries(given).flatMap(([key, value]) => (value ? `${key}=${shellWord(value)}` : []));
    const firstUse = [
      session.suggest(`  npx synkti run --cluster ${cluster} --output model job/train.py`).trim(),
    ] as const;
    return {
      ...usual,
      cluster,
      files,
      variables,
      firstUse,
      deployedIn: `account ${account}, Region ${session.region}`,
    };
  });
}
