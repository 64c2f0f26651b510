import { rmSync, writeFileSync } from 'node:fs';
import { localFiles, readSettings, visibleGpus } from '@synkti/client/local';
import { folderWith } from '@synkti/jobs/test/run/planned';
import { expect, it } from 'vitest';
import { chooseSetup } from '../src/setup.ts';

it.each([
  [undefined, 'L4', [0, 1, 2]],
  ['', 'L4', []],
  ['2,0', 'L4', [2, 0]],
  ['1,-1,2', 'L4', [1]],
  ['GPU-b,GPU-a', 'T4', [2]],
  ['1', 'T4', [null]],
  ['MIG-1', 'L4', [null]],
])('selects the GPUs %s beside the model %s', (CUDA_VISIBLE_DEVICES, model, indexes) => {
  const listing = `100, GPU-a1, L4\n100, GPU-a2, L4\n100, GPU-b1, ${model}\n`;
  expect(visibleGpus({ CUDA_VISIBLE_DEVICES }, listing).map(({ index }) => index)).toEqual(indexes);
});

it('takes only the settings that say where packages come from, with absolute paths', () => {
  const HOME = folderWith({
    '.pip/pip.conf': '[install]\nindex_url: https://first\n[global]\ncert = /old',
    '.config/pip/pip.conf':
      '[global]\nindex-url = https://second\nuser = true\ncert = ~/ca\nextra-index-url =\n  https://a\n# no\n  https://b',
    '.config/uv/uv.toml': 'required-version = "0.1"\n[[index]]\nurl = "wheels"',
    'system/uv/uv.toml': '[[index]]\nurl = "https://system"',
  });
  const { variables, uv } = readSettings({ HOME, XDG_CONFIG_DIRS: `${HOME}/system`, UV_PYTHON: '3.8' });
  expect(variables).toMatchObject({
    PIP_INDEX_URL: 'https://first',
    PIP_EXTRA_INDEX_URL: 'https://a https://b',
    PIP_CERT: `${HOME}/ca`,
  });
  expect([variables.PIP_USER, variables.UV_PYTHON]).toEqual([undefined, undefined]);
  expect(uv).toEqual({ index: [{ url: `${HOME}/.config/uv/wheels` }, { url: 'https://system' }] });
});

it('gives open tasks their Python and their GPUs again, with the present proxy', async () => {
  const files = localFiles(folderWith({ '.synkti/local/log': '' }));
  const setup = (version: string, gpu: string, https_proxy: string) => {
    const path = `${files.folder}/${version}`;
    writeFileSync(path, `#!/bin/sh\necho ${version} ${path}`, { mode: 0o755 });
    return { python: { path, version }, settings: { variables: { CUDA_VISIBLE_DEVICES: gpu, https_proxy }, uv: {} } };
  };
  const [first, second] = [setup('3.98', '3', 'office'), setup('3.99', '0', 'home')];
  expect((await chooseSetup(files, first, true)).notes.join()).toMatch(/Nothing has recorded.*3\.98/);
  expect(await chooseSetup(files, second, true)).toEqual({ ...setup('3.98', '3', 'home'), notes: [] });
  rmSync(first.python.path);
  expect((await chooseSetup(files, second, true)).notes.join()).toMatch(/3\.98.*is gone.*3\.99/);
  expect(await chooseSetup(files, second, false)).toEqual({ ...second, notes: [] });
});
