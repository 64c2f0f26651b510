import { execFileSync } from 'node:child_process';
import { build } from 'esbuild';
import { expect, it } from 'vitest';
import { sdkSchemas } from '../../scripts/esbuild-plugins.js';

it('keeps the classes of the bundled errors of the SDK', async () => {
  const contents = `import { ParameterNotFound, SSMServiceException } from '@aws-sdk/client-ssm';
    const error = new ParameterNotFound({ message: 'gone' });
    process.stdout.write([error.name, error.constructor === ParameterNotFound, error instanceof SSMServiceException].join());`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    write: false,
    platform: 'node',
    mainFields: ['module', 'main'],
    plugins: [sdkSchemas],
  });
  expect(String(execFileSync(process.execPath, { input: outputFiles[0]?.text ?? '' }))).toBe(
    'ParameterNotFound,true,true',
  );
});
