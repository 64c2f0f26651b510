/** Checks the built site. Run `npm run build` first. */
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import MiniSearch from 'minisearch';
import { SEARCH } from '../.vitepress/search.mts';

const DIST = join(import.meta.dirname, '../.vitepress/dist');
const read = (path: string): string => readFileSync(join(DIST, path), 'utf8');

const GUIDES = {
  'how do I use a GPU': 'hardware',
  'how do I cancel a job': 'tasks',
  'can I use Docker': 'run',
  'getting started': 'tutorial',
  'how do I see my loss while training': 'tasks',
  'how do I run a hyperparameter search': 'sweeps',
  'how do I pass an API key to my script': 'secrets',
  'how do I read data from S3': 'data',
  'how do I install pip packages': 'dependencies',
  'what happens when my job is interrupted': 'checkpoints',
  'how much will it cost': 'cost',
  'why is my task stuck waiting': 'debugging',
  'can I close my laptop': 'run',
  'can I run a Jupyter notebook': 'projects',
  'can I try it without an AWS account': 'local',
  'how do I serve a model with vLLM': 'llm',
  'how do I roll back a deployment': 'updates',
  'how do I set up HTTPS': 'services',
  'how do I run one job after another': 'pipelines',
  'how do I uninstall it': 'upgrade',
};

const [chunk = ''] = globSync('assets/chunks/@localSearchIndex*.js', { cwd: DIST });
const index = MiniSearch.loadJSON((await import(join(DIST, chunk))).default, {
  fields: ['title', 'titles', 'text'],
  searchOptions: SEARCH.searchOptions,
  ...SEARCH.options,
});

for (const [question, guide] of Object.entries(GUIDES)) {
  test(`"${question}" finds ${guide}.md among the first three results`, () => {
    const first = index
      .search(question)
      .slice(0, 3)
      .map(({ id }) => String(id));
    assert.ok(
      first.some((id) => id.includes(`/docs/${guide}.html`)),
      first.join(' '),
    );
  });
}

test('each relative link of llms-full.txt leads to a file', () => {
  const prose = read('llms-full.txt').replace(/^```.*?^```/gms, '');
  const files = [...prose.matchAll(/\]\((?!\w+:)([^)#\s]*)[^)\s]*\)/g)].map(([, file = '']) => file);
  assert.ok(files.length > 100);
  assert.deepEqual(
    files.filter((file) => file === '' || !existsSync(join(DIST, file))),
    [],
  );
});

test("the manual links to the construct's API", () => {
  assert.match(read('docs/index.html'), /href="\.\.\/API\.html"/);
  assert.match(read('API.html'), /SynktiCluster/);
});

test('the button of a console block copies only commands', () => {
  const copied = [...read('docs/tasks.html').matchAll(/<\/code><span hidden[^>]*>([^<]*)/g)].map(
    ([, text = '']) => text,
  );
  assert.deepEqual(copied, ['synkti tasks show --local fit']);
});
