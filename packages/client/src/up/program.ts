/** The compiled CDK app of `synkti up`. */
import { embeddedFile } from '@synkti/embedded';

/** Returns the files of an app that `node app.mjs` runs. @param input the argument of bin/up-app.ts */
export const appFiles = (input: object): Readonly<Record<string, string>> => ({
  'up-app.mjs': embeddedFile('up-app.mjs'),
  'app.mjs': `import { createUpStack } from './up-app.mjs';\ncreateUpStack(${JSON.stringify(input)});\n`,
});
