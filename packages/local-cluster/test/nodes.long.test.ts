import { createRunDir } from '@synkti/emulator/parts';
import { expect, it, onTestFinished } from 'vitest';
import { Nodes } from '../src/nodes.ts';

it.each([
  [['sh', '-c', 'echo no memory; exit 1'], /has exited.*no memory/s],
  [['/absent/node'], /has exited.*ENOENT/s],
  [['sh', '-c', `echo '{"level":"warn","problem":"Cannot listen"}'; sleep 999`], /not get ready.*Cannot listen/s],
])('reports an agent that cannot start: %j', async (command, message) => {
  const runDir = await createRunDir();
  const nodes = new Nodes(runDir, 'local.large', command);
  onTestFinished(() => nodes.stop().then(runDir.remove));
  await nodes.start({});
  await expect(nodes.untilServing()).rejects.toThrow(message);
});
