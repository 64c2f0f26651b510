import { folderWith } from '@synkti/jobs/test/run/planned';
import { expect, it } from 'vitest';
import type { FileInfo } from '../../../tasks/files/file-info.ts';
import { storedPathsNote } from '../../../tasks/output/stored-paths.ts';

it('names only the results that contain the path of the task', async () => {
  const texts = { index: 'see /srv/task/work/model', model: 'weights without any path in them' };
  const files = Object.entries(texts).map(([path, text]) => ({ path, rawPath: path, bytes: text.length }) as FileInfo);
  expect(await storedPathsNote(files, folderWith(texts), '/srv/task/work')).toContain('after the task: "index". ');
});
