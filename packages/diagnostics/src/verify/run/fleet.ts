/** Experiments about CreateFleet: client tokens, the choice of pools, and the condition keys of its launches. */
import { isAboutLaunch, isAboutTemplate, keyBehavior, type Launch, poolBehavior, tokenBehavior } from '../decide.ts';
import { type Lab, Unclear } from '../lab.ts';
import type { Findings } from '../report.ts';
import type { RoleName } from '../template.ts';

export async function tokens(lab: Lab): Promise<Findings> {
  const [session, colleague, stranger] = await Promise.all([
    lab.caller('First'),
    lab.caller('First', 'two'),
    lab.caller('Second'),
  ]);
  // First, both roles must be able to launch. Otherwise, a refusal could look like an answer about the token.
  const warmUp = [await lab.launchOne(session), await lab.launchOne(stranger)];
  await lab.terminate(warmUp);

  const launched = await lab.waitFor(lab.pace.settleMs, async () => {
    const token = lab.newToken();
    const first = await lab.launch(session, token);
    return first.instanceIds.length > 0 ? { token, first } : null;
  });
  if (launched === null) throw new Unclear('EC2 launched no instance');
  const { token, first } = launched;
  const sameSession = await lab.launch(session, token);
  const sameRole = await lab.launch(colleague, token);
  const otherRole = await lab.launch(stranger, token);
  await lab.terminate(idsOf([first, sameSession, sameRole, otherRole]));

  const failedToken = lab.newToken();
  const failure = await lab.launch(session, failedToken, { tooCheap: true });
  const afterFailure = await lab.launch(session, failedToken);
  const raceToken = lab.newToken();
  const [race1, race2] = await Promise.all([lab.launch(session, raceToken), lab.launch(stranger, raceToken)]);
  await lab.terminate(idsOf([failure, afterFailure, race1, race2]));

  const [instanceId = ''] = first.instanceIds;
  const over = await lab.waitFor(lab.pace.settleMs, async () =>
    (await lab.describe(instanceId))?.State?.Name === 'terminated' ? true : null,
  );
  if (over === null) throw new Unclear(`${instanceId} did not terminate in time`);
  const afterTermination = await lab.launch(session, token);
  await lab.terminate(idsOf([afterTermination]).filter((id) => id !== instanceId));

  const seen = { first, sameSession, sameRole, otherRole, failure, afterFailure, afterTermination };
  return {
    behavior: tokenBehavior(seen),
    measured: { instancesOfSimultaneousCalls: idsOf([race1, race2]).length },
    notes: Object.entries({ ...seen, race1, race2 }).map(([name, launch]) => `${name}: ${launchText(launch)}`),
  };
}

/** How many equal requests show whether EC2 spreads them. */
const EQUAL_LAUNCHES = 3;

export async function pools(lab: Lab): Promise<Findings> {
  const session = await lab.caller('First');
  // First, the role must be able to launch.
  await lab.terminate([await lab.launchOne(session)]);
  const token = lab.newToken();
  const firstZone = await lab.launch(session, token, { zone: 0 });
  const otherZone = await lab.launch(session, token, { zone: 1 });
  const equal: Launch[] = [];
  while (equal.length < EQUAL_LAUNCHES) equal.push(await lab.launch(session, lab.newToken(), { spot: true }));
  await lab.terminate(idsOf([firstZone, otherZone, ...equal]));
  return {
    behavior: poolBehavior({ firstZone, otherZone, equal }),
    notes: [
      ...Object.entries({ firstZone, otherZone }).map(([name, launch]) => `${name}: ${launchText(launch)}`),
      ...equal.map((launch) => `equal: ${launchText(launch)} ${launch.pools?.join(', ') ?? ''}`.trimEnd()),
    ],
  };
}

const idsOf = (launches: readonly Launch[]): string[] => [...new Set(launches.flatMap((one) => one.instanceIds))];

const launchText = ({ instanceIds, errors }: Launch): string =>
  [...instanceIds, ...errors].join(', ') || 'no instance and no error';

export async function conditions(lab: Lab): Promise<Findings> {
  const template = await firstToLaunch(lab, ['WithTemplateKeys', 'WithoutTemplateKey', 'WithoutResourceKey']);
  const service = await firstToLaunch(lab, ['ViaService', 'NotViaService']);
  const type = await firstToLaunch(lab, ['WithFleetType', 'WithoutFleetType']);
  const tags = await firstToLaunch(lab, ['TagsTogether', 'TagsSeparately']);
  const resources = await firstAnswer(lab, 'WithoutTemplateResources', isAboutTemplate);
  const launch = await firstAnswer(lab, 'WithoutLaunch', isAboutLaunch);
  // All other roles may launch by now, so a denial is not a matter of time.
  const node = await firstToLaunch(lab, ['Node'], Math.min(lab.pace.settleMs, NODE_MS));
  return {
    behavior: keyBehavior({ template, service, type, tags, resources, launch }),
    nodeLaunch: node === null ? 'denied' : 'allowed',
    notes: [
      ...[template, service, type, tags, node].map((role) => `launched with the role ${role ?? 'none'}`),
      ...[resources, launch].map((answer) => `denied: ${answer?.denial?.text ?? 'nothing'}`),
    ],
  };
}

/** How long a role with the permissions of a node may be denied. */
const NODE_MS = 60_000;

/** The first answer of EC2 that decides the question; null: there was none. */
async function firstAnswer(lab: Lab, role: RoleName, decides: (answer: Launch) => boolean): Promise<Launch | null> {
  return lab.waitFor(lab.pace.settleMs, async () => {
    const answer = await lab.launch(await lab.caller(role), lab.newToken());
    await lab.terminate(answer.instanceIds);
    return decides(answer) ? answer : null;
  });
}

/** Null: no role could launch within the time that new permissions need. */
async function firstToLaunch<T extends RoleName>(
  lab: Lab,
  roles: readonly T[],
  limitMs = lab.pace.settleMs,
): Promise<T | null> {
  return lab.waitFor(limitMs, async () => {
    for (const role of roles) {
      const { instanceIds } = await lab.launch(await lab.caller(role), lab.newToken());
      if (instanceIds.length === 0) continue;
      await lab.terminate(instanceIds);
      return role;
    }
    return null;
  });
}
