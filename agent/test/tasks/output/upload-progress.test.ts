import { expect, it, onTestFinished, vi } from 'vitest';
import type { FileInfo } from '../../../tasks/files/file-info.ts';
import { FileUpload } from '../../../tasks/output/file-sets.ts';

it('reports only a slow upload, only while it lasts, and survives a failed report', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const putJson = vi.fn(() => Promise.reject(new Error('denied')));
  const progress = { spec: { id: 'a', run: 1 }, fencingToken: 2, uploader: { putJson } };
  const files = [1, 7].map((bytes) => ({ bytes, path: 'a', rawPath: 'a' }) as FileInfo);
  const uploadTo = (_key: string, { bytes }: { bytes: number }) =>
    new Promise<void>((resolve) => setTimeout(resolve, bytes * 1_000));
  const { signal } = new AbortController();
  const upload = new FileUpload('results', { home: '/', prefix: '', uploader: { uploadTo }, progress, signal });
  await Promise.all([upload.add(files), vi.advanceTimersByTimeAsync(60_000)]);
  expect(upload.sent).toEqual({ files: 2, bytes: 8 });
  expect(putJson.mock.calls).toEqual([
    ['tasks/logs/a.1/2.step', '"saves its results: 1 of 2 files (8 B in all)"', expect.anything()],
  ]);
});
