/** Makes source files from the table of task options, for the construct, the public types, and Python. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { wrap } from '@synkti/client/terminal';
import type { Property } from '@synkti/core/tasks/queue/input/options/row';
import { TASK_OPTIONS } from '@synkti/core/tasks/queue/input/task-options';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import { RUN_OPTIONS } from '@synkti/jobs/submit';

const GENERATED = 'scripts/task-options.ts generates this file.';
const FEATURES_FILE = 'core/tasks/queue/nodes/features.ts';
/** The values of a state cannot be objects, so this part of `checkpoint` is a property of its own. */
const CHECKPOINT_PAUSE: Property = {
  type: 'boolean',
  doc: 'Stop the task briefly for each checkpoint. That saves files that never rest, but harms some programs.\n\n@default false',
};

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8');

function comment(text: string, indent: string): string {
  const lines = text.split('\n').flatMap((line) => (line === '' ? [''] : wrap(line, 112)));
  if (lines.length === 1) return `${indent}/** ${text} */\n`;
  return `${indent}/**\n${lines.map((line) => `${`${indent} * ${line}`.trimEnd()}\n`).join('')}${indent} */\n`;
}

function interfaceFile(name: string, doc: string, properties: readonly (readonly [string, Property])[]): string {
  const lines = properties.map(
    ([key, { type, doc }]) => `${doc ? comment(doc, '  ') : ''}  readonly ${key}?: ${type};\n`,
  );
  return `// ${GENERATED}\n\n${comment(doc, '')}export interface ${name} {\n${lines.join('')}}\n`;
}

const pythonName = (name: string): string =>
  name === 'with' ? 'with_' : name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** Returns the text of each file by its path. */
export function optionFiles(): ReadonlyMap<string, string> {
  const { version } = JSON.parse(read('package.json'));
  const added = [
    ...new Set(
      TASK_OPTIONS.flatMap(([, { feature }]) => (feature === undefined || feature in FEATURES ? [] : feature)),
    ),
  ];
  const inStates = TASK_OPTIONS.flatMap(([name, { api }]) =>
    api.inStates === false ? [] : [[name, { ...api, ...(api.inStates === true ? {} : api.inStates) }] as const],
  );
  const inExecutor = [
    ...TASK_OPTIONS.flatMap(([name, { api }]) => (api.inExecutor ? name : [])),
    ...Object.keys(RUN_OPTIONS),
  ];
  const features = [...Object.keys(FEATURES), ...added];
  return new Map(
    Object.entries({
      [FEATURES_FILE]: read(FEATURES_FILE).replace(
        /^(?=\} as const;)/m,
        added.map((name) => `  ${name}: '${version}',\n`).join(''),
      ),
      'lib/task-features.ts': `// ${GENERATED}\n\n/** The features that tasks can require of this release's nodes: see ${FEATURES_FILE}. */\nexport const TASK_FEATURES: readonly string[] = [\n${features.map((name) => `  '${name}',\n`).join('')}];\n`,
      'lib/batch-task.ts': interfaceFile(
        'BatchTask',
        "A batch task, with the same fields as a line of a file for `synkti submit`: docs/task-reference.md describes them. Set either `command` or `image`. Values can come from the input of a state, such as `sfn.JsonPath.stringAt('$.rate')`.",
        [...inStates, ['checkpointPause', CHECKPOINT_PAUSE]],
      ),
      'lib/temporary/task-options.ts': interfaceFile(
        'TaskOptions',
        'A batch task, with the same fields as a line of a task file: see docs/task-reference.md. Set either `command` or `image`.',
        TASK_OPTIONS.map(([name, { api }]) => [name, api]),
      ),
      'python/synkti/_task_options.py': `"""${GENERATED}"""\n\n# The fields of a task that an Executor accepts, because they mean the same for each of its calls. The others, such as\n# retries, would apply to a batch.\nEXECUTOR_FIELDS = (\n${inExecutor.map((name) => `    "${pythonName(name)}",\n`).join('')})\n`,
    }),
  );
}
