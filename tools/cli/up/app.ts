/** Writes the app of `init tasks` with the settings of `up`. `init --from` gives users the same text, so it replaces nothing. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hasGpus } from '../../../core/hardware/gpu-models.js';
import { wrap } from '../../../core/text/format.js';
import { largestCpuSize, sizeOf } from '../../client/up/instance-types.js';
import { upAttributes } from '../../client/up/origin.js';
import { METADATA_KEY, storedForm, type UpRecord } from '../../client/up/stack.js';
import { type Edit, teamEdits } from './team-source.js';

export interface UpCluster {
  readonly cluster: string;
  readonly account: string;
  readonly region: string;
  readonly record: UpRecord;
}

/** The text is both TypeScript and JavaScript. @param root the folder of Synkti's package */
export function appSource({ cluster, account, region, record }: UpCluster, root: string): string {
  const { gpus, maxVcpus, python, types } = record;
  const cpus = largestCpuSize(types);
  const names = wrap(types.map((type) => `'${type}',`).join(' '), 110, ' '.repeat(6)).join('\n');
  const [sizes, ofGpus] =
    gpus.length === 0
      ? [`largestTask: { cpus: ${cpus}, memory: Size.gibibytes(${4 * cpus}) },`, '']
      : [
          `instanceTypes: [\n${names}\n    ].map((type) => new ec2.InstanceType(type)),`,
          `,\n    gpuMemory: Size.gibibytes(${leastGpuGiB(types)}),\n    maxTasksPerNode: ${Math.max(4, cpus)}`,
        ];
  const edits: readonly Edit[] = [
    [/^const name = .*/m, `const name = '${cluster}';`],
    [/^\/\/.*\r?\nconst env = .*/m, `const env = { account: '${account}', region: '${region}' };`],
    [/largestTask: .*/, sizes],
    [/totalVCpuMax: \d+/, `totalVCpuMax: ${maxVcpus}`],
    [/python: '[\d.]+'/, `python: '${python}'${ofGpus}`],
    ...teamEdits(cluster, record),
  ];
  return edits.reduce(
    (source, [pattern, text]) => {
      if (!pattern.test(source)) throw new Error(`examples/init/tasks.ts lacks ${pattern}. Install Synkti again.`);
      return source.replace(pattern, () => text);
    },
    readFileSync(join(root, 'examples/init/tasks.ts'), 'utf8'),
  );
}

/** A driver reports a little less memory than EC2 does, such as 15 GiB of the 16 of a T4. */
function leastGpuGiB(types: readonly string[]): number {
  const sizes = types.filter(hasGpus).map(sizeOf);
  return Math.min(...sizes.map(({ gpus, gpuMemoryMiB }) => gpus * (Math.ceil(gpuMemoryMiB / gpus / 1024) - 1)));
}

/** Returns the text of cdk.context.json, from which the app takes its zones. */
export const appContext = ({ account, region, record }: UpCluster): string =>
  `${JSON.stringify({ [`availability-zones:account=${account}:region=${region}`]: record.zones }, null, 2)}\n`;

/** Returns the lines that mark a stack as that of `up`. Submitters may read the attributes, but not the template. */
export const marksSource = (record: UpRecord): string => `
stack.addMetadata('${METADATA_KEY}', ${JSON.stringify(storedForm(record))});
stack.node.findChild('Tasks').node.findChild('Attributes').node.defaultChild.value += ${JSON.stringify(upAttributes(record))};
`;
