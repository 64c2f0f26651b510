/** One of the apps in `company-apps.ts`, for a rehearsal: `synkti rehearse --app "node test/lib/company-app.ts 'its name'"`. */
import { App } from 'aws-cdk-lib';
import { COMPANY_APPS } from './company-apps.ts';

const [name = ''] = process.argv.slice(2);
const make = COMPANY_APPS[name];
if (make === undefined) throw new Error(`Unknown app "${name}". Use one of: ${Object.keys(COMPANY_APPS).join('; ')}`);
const app = new App();
make(app);
app.synth();
