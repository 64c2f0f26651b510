/**
 * A user adds a cluster to the TypeScript app of `cdk init`, which has the CDK's feature flags. The user rehearses the app,
 * sends a request, and forecasts its cost. It needs a package registry.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, checkReport, journey, ROOT } from './shell.ts';

const CDK = join(ROOT, 'node_modules/.bin/cdk');

const sample = (path: string): string => readFileSync(join(ROOT, 'examples/init', path), 'utf8');

/** The cluster of docs/web-service.md, in the class that `cdk init` writes. */
const STACK = sample('service.ts').replace(
  /^const env = .*\nconst stack = .*\n([\s\S]*)/m,
  `export class ShopStack extends Stack {
  constructor(scope: App, id: string, props?: object) {
    super(scope, id, props);
    const stack = this;
$1  }
}
`,
);

await journey(async (user) => {
  const packed = user.pack();
  const cwd = join(user.folder, 'shop');
  user.shell(`mkdir shop && cd shop && ${CDK} init app --language typescript --generate-only`);
  user.shell(`npm install --loglevel=error --no-audit --no-fund --prefer-offline ${packed}`, { cwd });
  user.write('shop/lib/shop-stack.ts', STACK);
  user.write('shop/server/server.mjs', sample('server/server.mjs'));
  const report = await user.during(
    // Without npx, which does not forward Ctrl-C.
    'node_modules/.bin/synkti rehearse --app',
    (shown) => {
      const response = user.shell(`curl --silent --noproxy '*' ${/^Service: +(\S+)/m.exec(shown)?.[1]}`);
      check(/^hello from slot [01]$/m.test(response), 'curl gets the response that the page shows', response);
      const forecast = user.shell(
        'npx --no-install synkti forecast --app --runs 2 --history 1 --on-demand-price m5.large=0.1',
        { cwd },
      );
      check(/\bshop\b/.test(forecast), 'forecast --app needs no deployed cluster', forecast);
    },
    cwd,
  );
  checkReport('the app of cdk init', report);
});
