/**
 * A user looks into a task while its cluster goes from 0.6.0 to this version and back. The task has no checkpoints, so its
 * node outlasts each deployment. Run it with `npx tsx test/integ/inspection/rollback.ts` after `npm run build`.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASES } from '../../released/releases.js';
import { check, journey, ROOT } from '../journeys/shell.js';
import { openAccount, synthesize, until } from './account.js';

await journey(async (user) => {
  user.install();
  user.shell(`mkdir old && git -C ${ROOT} archive ${RELEASES[5].commit} | tar x -C old`);
  user.shell(`cd old && ln -s ${ROOT}/node_modules . && npm run build`);
  const [before, current] = [synthesize(user, 'before', join(user.folder, 'old')), synthesize(user, 'current')];
  const { run, start, repeat, become, update, interrupt, close } = await openAccount(user, before, 0.25);
  const refuses = async (words: string, text: string): Promise<void> => {
    const output = await run(`synkti tasks ${words}`, 2);
    check(output.includes(text), `it says: ${text}`, output);
  };
  try {
    await become('researcher');
    const script = `touch out/$SYNKTI_FENCING_TOKEN; echo ready; until [ -e ${user.folder}/go ]; do sleep 1; done`;
    await run(`synkti submit --id job --output out -- sh -c '${script}'`);
    await repeat('synkti tasks logs job', /ready/);
    await refuses('exec job -- id', 'Workload.tasks({ inspection: true })');
    await refuses('cancel job --keep-files', 'a release before 0.7');

    await update(current);
    await refuses('exec job -- id', 'which is older');
    await refuses('cancel job --keep-files', 'a release before 0.7');
    const copy = start('synkti tasks get job live --live out --follow');
    await copy.shows(/which is older/);
    await run(`synkti submit --id kept --output out -- sh -c '${script}'`);
    await interrupt('job');
    await until(() => existsSync(join(user.folder, 'live/out')));
    check(/^[2-9]\n$/.test(await run('synkti tasks exec job -- ls out')), 'both commands work on the new node');
    await repeat('synkti tasks exec kept -- ls out', /^\d\n$/);
    await run('synkti tasks cancel kept --keep-files');
    check((await run('synkti tasks get kept --kept')).includes('1 file'), 'a new node keeps the files');

    const command = start(`synkti tasks exec job -- 'echo $$; exec sleep 600'`);
    const pid = Number.parseInt(await command.shows(/^\d+\n/), 10);
    await update(before);
    for (const { code, output } of [await copy.ended, await command.ended]) {
      check(code === 2 && output.includes('s3:'), 'the rollback ends a command with its permission', output);
    }
    await until(() => !existsSync(`/proc/${pid}`));
    await refuses('exec job -- id', 'Workload.tasks({ inspection: true })');
    await interrupt('job');
    await repeat('synkti tasks logs job --execution 3', /ready/);
    await refuses('cancel job --keep-files', 'a release before 0.7');
    user.write('go', '');
    await run('synkti tasks follow job');
    const list = await run('node old/dist/synkti.mjs tasks');
    check(/job +done/.test(list) && /kept +canceled/.test(list), 'the command line of 0.6.0 reads both records', list);
    await run('synkti tasks get kept again --kept');
  } finally {
    await close();
  }
});
