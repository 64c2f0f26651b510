/**
 * Hides the Python packages of this machine from tasks if real nodes would lack them. Otherwise, a task that forgets its
 * setup would pass each rehearsal, and fail on AWS. Tasks get an empty virtual environment at the start of their PATH, so
 * a command that names an interpreter by its path keeps it.
 *
 * The default AMIs have a few packages for their own tools, such as cloud-init. AWS promises none of them, so this
 * assumes that they have none.
 */

import { ssmJson } from '@synkti/core/spec/spec';
import { EMPTY_PYTHON, PYTHON } from '@synkti/core/tasks/rules';
import { idOf, isObject, type Json, type JsonObject } from '@synkti/emulator';
import { createEmptyPython, hasPython } from '@synkti/local-cluster';
import type { Difference } from './difference.ts';
import { listOf, specIn } from './places.ts';

/** The parameters that lib/machine.ts reads. */
const DEFAULT_IMAGES = ['arm64', 'x86_64'].flatMap((architecture) => [
  `/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-${architecture}`,
  `/aws/service/deeplearning/ami/${architecture}/base-oss-nvidia-driver-gpu-amazon-linux-2023/latest/ami-id`,
]);

export interface NodeMachine {
  readonly imageId: Json | undefined;
  readonly parameterOf: (name: string) => string | null;
  readonly hasBootCommands: boolean;
  readonly isBooted: boolean;
}

/** The emulator derives the ID of an AMI from the name of its parameter, until a user publishes a newer image there. */
const hasDefaultImage = ({ imageId, parameterOf }: NodeMachine): boolean =>
  DEFAULT_IMAGES.some((name) => imageId === (parameterOf(name) ?? idOf('Image', name)));

/** Returns why the tasks of a queue keep the packages. Null: they do not. */
function reasonToKeep(queue: JsonObject, machine: NodeMachine): string | null {
  if (machine.isBooted) return 'unless --boot names an image';
  if (!hasDefaultImage(machine)) return 'because those of your AMI are unknown';
  if (machine.hasBootCommands) return 'because machine.bootCommands may install some';
  // A task with `suspend` has temporary folders of its own, so it would not see the virtual environment.
  if (queue.suspend !== undefined) return 'because the cluster can suspend tasks. Real nodes lack them';
  return null;
}

/** Returns the text of the spec, and a sentence for each queue whose tasks keep the packages. */
export function withNodePackages(
  text: string,
  machine: NodeMachine,
  runDir: string,
): { readonly value: string; readonly changes: readonly Difference[] } {
  const spec = specIn(text);
  if (spec === null) return { value: text, changes: [] };
  const changes: Difference[] = [];
  const workloads = listOf(spec.workloads).map((queue) => {
    if (!isObject(queue) || queue.kind !== 'tasks' || queue.processes === false) return queue;
    const environment = isObject(queue.environment) ? queue.environment : {};
    const reason = reasonToKeep(queue, machine);
    const selected = /^3\.\d+$/.exec(String(environment[PYTHON]))?.[0];
    const folder = reason === null ? createEmptyPython(runDir, selected) : null;
    if (folder !== null) return { ...queue, environment: { ...environment, [EMPTY_PYTHON]: folder } };
    if (hasPython()) {
      const why = reason ?? 'because it lacks the module venv. Real nodes lack them';
      changes.push({ text: `Tasks use the Python packages of this machine, ${why}.`, kind: 'python-packages' });
    }
    return queue;
  });
  return { value: ssmJson({ ...spec, workloads }), changes };
}
