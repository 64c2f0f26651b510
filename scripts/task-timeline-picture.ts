/**
 * Writes docs/images/task-timeline.png: the timeline of a rehearsed task, whose first node EC2 interrupts, and whose second
 * node fails without notice. Run it after `npm run build` with `node scripts/task-timeline-picture.ts`. It needs
 * Chromium and Python.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { IMAGES, withRehearsalPage } from './rehearsal-page.ts';

const SIZE = { width: 880, height: 900 };
const MARGIN = 10;

/**
 * The keys of the live page that interrupt and kill a node, with their delay after the second checkpoint of an execution.
 * The interruption comes at once, so that its checkpoint does not hide the next regular one.
 */
const FAULTS = [
  { key: 'i', delayMs: 0 },
  { key: 'k', delayMs: 4_000 },
];

/** It saves every 8 steps, and when it is stopped. */
const PROGRAM = `import json, os, signal, sys, time

STEPS = 72
state = os.path.join(os.environ["SYNKTI_CHECKPOINT_DIR"], "state.json")
step = json.load(open(state)) if os.path.exists(state) else 0
stopped = []
signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
print("start at step", step, flush=True)
while step < STEPS:
    time.sleep(1)
    step += 1
    if step % 8 == 0 or stopped:
        for path, value in (state, step), (os.environ["SYNKTI_CHECKPOINT_MARKER"], {"progress": step / STEPS}):
            with open(path + ".new", "w") as file:
                json.dump(value, file)
            os.replace(path + ".new", path)
        print("saved step", step, flush=True)
    if stopped:
        sys.exit(143)
open(os.path.join(os.environ["SYNKTI_OUTPUT_DIR"], "model.json"), "w").write("{}")
`;

const folder = mkdtempSync(join(tmpdir(), 'synkti-picture-'));
const [workdir, file] = [join(folder, 'job'), join(folder, 'tasks.jsonl')];
mkdirSync(workdir);
writeFileSync(join(workdir, 'train.py'), PROGRAM);
const checkpoint = { folder: 'ckpt', interval: '10s' };
const task = { id: 'train', workdir, command: ['python3', 'train.py'], checkpoint, output: 'model' };
writeFileSync(file, JSON.stringify(task));

try {
  await withRehearsalPage(['--task-file', file, '--nodes', '2', '--notice', '20s'], SIZE, async (page) => {
    await page.getByRole('button', { name: 'train' }).click();
    for (const [index, { key, delayMs }] of FAULTS.entries()) {
      const lane = page.locator('#execution-list li').nth(index);
      await lane.locator('.saved').nth(1).waitFor();
      await page.waitForTimeout(delayMs);
      const slot = /in slot (\d+)/.exec((await page.locator('#task-facts').textContent()) ?? '')?.[1];
      await page.getByRole('button', { name: new RegExp(`^Slot ${slot}: serving`) }).press(key);
    }
    await page.locator('#task-state', { hasText: 'done' }).waitFor();
    const first = await page.locator('#execution-list .outcome b').first().textContent();
    if (!first?.startsWith('Interrupted')) throw new Error(`${first}. Run the script on an idle machine.`);
    const box = await page.locator('#story-of-task').boundingBox();
    if (box === null) throw new Error('The page has no timeline.');
    const { x, y, width, height } = box;
    const top = y + Number(await page.evaluate('scrollY'));
    const clip = { x: x - MARGIN, y: top - MARGIN, width: width + 2 * MARGIN, height: height + 2 * MARGIN };
    const picture = await page.screenshot({ path: join(IMAGES, 'task-timeline.png'), clip, fullPage: true });
    process.stdout.write(
      `${await page.locator('#task-summary').textContent()} ${Math.ceil(picture.length / 1_024)} KiB\n`,
    );
  });
} finally {
  rmSync(folder, { recursive: true });
}
