import { specOf } from '@synkti/aws/tasks/end';
import { ExactJson } from '@synkti/aws/tasks/exact-json';
import { withKeptSave } from '@synkti/aws/tasks/kept';
import type { TaskView } from '@synkti/aws/tasks/view';
import { reportsPause } from '@synkti/core/stored/tasks/pauses';
import { latestOf } from '@synkti/core/tasks/queue/reports/curves';
import { findTasks } from '@synkti/jobs';
import { readNextStep } from '@synkti/jobs/continue';
import { leftBehindBy, sampleKept } from '@synkti/jobs/download';
import {
  costOf,
  lacksPackages,
  lateMs,
  missingModuleAdvice,
  pauseWarnings,
  readCurves,
  readNotes,
  readResult,
  readVersions,
  readWaitReason,
  reportedJson,
  seriesJson,
  totalUsage,
  withIdleness,
  withReportedUsage,
} from '@synkti/jobs/reports';
import { readLabels, readLastSave, readNoticeWarning } from '@synkti/jobs/submit';
import { onDemandPricesIn, type PriceFlags } from '../flags.ts';
import { terminalWidth } from '../table.ts';
import { writeOut } from '../terminal.ts';
import { finding, type ListFlags } from './list-command.ts';
import type { Records } from './place.ts';
import { type Fact, showJson, showText } from './show.ts';
import { arrayJson, arrayText } from './show-array.ts';
import { credentialsNote, exposuresIn, keptAdvice, keptJson, warnOfLeftFiles, withoutDeleted } from './stored-files.ts';

type Flags = ListFlags & PriceFlags;

const writeJson = (value: object): void => writeOut(`${ExactJson.stringify({ format: 1, ...value }, 2)}\n`);

const asParagraph = (text: string): string => (text === '' ? '' : `\n${text}`);

export async function show(place: Records, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, store } = place;
  const live = place.spec && { ...place, spec: place.spec };
  const prices = await onDemandPricesIn(flags);
  const { tasks: found, snapshot } = await findTasks(place, ids, finding(flags));
  const { nowMs } = snapshot;
  const picked = await withIdleness(store, found, nowMs);
  const first = picked.find(({ state }) => state === 'waiting') ?? (picked[0] as TaskView);
  const id = picked.length > 1 ? first.array : null;
  const runs = await withReportedUsage(
    store,
    id === null ? [first] : snapshot.tasks.filter(({ array }) => array === id),
  );
  const task = await withKeptSave(store, runs.find(({ key }) => key === first.key) ?? first);
  const attempts = runs.flatMap(({ lease }) => lease?.attempts ?? []);
  const spec = await specOf(store, task);
  const [cost, waiting] = await Promise.all([
    costOf(session, attempts, nowMs, prices),
    live && readWaitReason(live, task, spec),
  ]);
  const shown = id === null ? [task] : picked;
  const { continuedBy, facts } = await readNextStep(place, id ?? task.id, shown, spec);
  const needsNoFix = shown.some(lacksPackages) && shown.every((one) => one.state === 'done' || lacksPackages(one));
  const retry: Fact[] = id === null ? [] : [['Fix', `synkti tasks retry ${id}`]];
  const others = facts.filter(([label]) => (live !== null && !needsNoFix) || label !== 'Next');
  const next = live !== null && needsNoFix ? [...others, ...retry] : others;
  const options = { width: terminalWidth(), suggest: session.suggest, next, hasCluster: live !== null };
  const kept = await sampleKept(store, shown);
  const exposures = await withoutDeleted(store, exposuresIn(shown, kept));
  const credentials = exposures.map((one) => ({ id: one.task.id, ...one.credentials }));
  const warning = credentialsNote(exposures, store.bucket, session.suggest);
  const related = snapshot.tasks.filter((one) =>
    id === null ? one.id === task.id && one.run <= task.run : one.array === id,
  );
  const versions = await readVersions(store, related, spec);
  const earlier = id === null && spec?.resume ? related.filter(({ run }) => run < task.run) : [];
  const changes = [...versions.changes, ...pauseWarnings([...earlier, ...runs])];
  const versionsJson = { versions: versions.versions, versionChanges: versions.changes };
  if (id !== null) {
    const labels = session.json ? [] : [...(await readLabels(place, picked)).values()];
    const array = { id, labels, tasks: picked, attempts, spec, cost, waiting, nowMs, notes: changes };
    if (session.json) writeJson({ ...arrayJson(array), ...versionsJson, credentials, continuedBy });
    else
      writeOut(
        arrayText(array, session.colors, options) + asParagraph(keptAdvice(kept, true, session.suggest) + warning),
      );
    await warnOfLeftFiles(place, picked);
    return 0;
  }
  const lastSave = await readLastSave(store, task, spec);
  const noticeWarning = live && (await readNoticeWarning(live, task, spec, lastSave));
  const usage = totalUsage(attempts, nowMs);
  const [notes, curves] = await Promise.all([readNotes(store, task), readCurves(store, task)]);
  const { result, resultProblem } = await readResult(store, task);
  if (session.json)
    writeJson({
      ...showJson(task, spec, cost, store.bucket),
      values: task.values,
      result,
      resultProblem,
      reported: reportedJson(latestOf(curves)),
      series: seriesJson(curves),
      usage,
      waiting,
      lateMs: lateMs(task, spec, nowMs),
      lastSave,
      noticeWarning,
      notes,
      ...versionsJson,
      keptFiles: keptJson(kept[0]),
      leftBehind: leftBehindBy(task.lease, spec),
      credentials,
      continuedBy,
    });
  else {
    const allNotes = [
      // The note on a pause already has the warning.
      ...new Set([...notes, ...(notes.some(reportsPause) ? versions.changes : changes)]),
      ...(resultProblem === undefined ? [] : [`The task has no result: ${resultProblem}.`]),
      ...missingModuleAdvice(task, spec),
    ];
    const details = { warning: noticeWarning, waiting, notes: allNotes, result, curves, kept: kept[0], lastSave };
    const text = showText({ task, spec, cost, nowMs, bucket: store.bucket, ...details }, session.colors, options);
    writeOut(text + asParagraph(warning));
  }
  return 0;
}
