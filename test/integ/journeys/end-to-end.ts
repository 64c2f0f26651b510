/** The owner of an account installs the wheel, and runs `synkti verify-aws --end-to-end`. It needs npm's and Python's registries. */
import { join } from 'node:path';
import { inAccount, leaveRealAccount } from './account.ts';
import { check, journey } from './shell.ts';

await journey(async (user) => {
  leaveRealAccount(user);
  user.packWheels();
  user.shell('python3 -m venv venv && venv/bin/pip install --quiet wheels/synkti_light-*.whl');
  user.environment.PATH = `${join(user.folder, 'venv/bin')}:${process.env.PATH}`;
  await inAccount(user, '--new-account --notice 40s', async () => {
    const stacks = (): string => user.shell('aws cloudformation describe-stacks --query "Stacks[].StackName"');
    const before = stacks();
    const asked = user.shell('synkti verify-aws --end-to-end', { codes: [2] });
    check(
      /Cost: +about \$0\.\d\d, including[\s\S]*bootstrap[\s\S]*--yes/.test(asked),
      'it shows its plan, and asks',
      asked,
    );
    check(stacks() === before, 'it creates nothing without consent');
    const { code, output } = await user.start('synkti verify-aws --end-to-end --yes').ended;
    check(code === 0 && !/SKIPPED|FAILED/.test(output), 'all steps pass', output);
    process.stdout.write(output.slice(output.indexOf('Steps:')));
    check(stacks() === before, "only the rehearsal's own stack is left");
    check(/1 of 1/.test(user.shell('synkti status')), 'its cluster still serves');
    const listed = user.shell('python -m zipfile -l synkti-end-to-end.zip');
    check(/report\.txt[\s\S]*job\/agents\/[\s\S]*web\/functions\//.test(listed), 'Python can read the archive', listed);
  });
});
