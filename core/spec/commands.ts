/**
 * Tells the changes of a spec by commands such as `synkti pause` from deployments, because only a deployment gives a
 * failed rollout another try. A command notes the version of the spec that it writes, so that the note loses its effect
 * when a writer that does not know it passes it on.
 */
import { isWatched } from './deployment.ts';
import type { Spec } from './spec.ts';

/** The version of the spec that the last deployment wrote. */
export const deployedSpecVersion = ({ version, commands }: Pick<Spec, 'version' | 'commands'>): number =>
  commands?.until === version ? commands.after : version;

/** What a command adds to the next version of the spec. Only a cluster with rollouts needs it. */
export const commandNote = (spec: Spec): Pick<Spec, 'commands'> =>
  isWatched(spec) ? { commands: { after: deployedSpecVersion(spec), until: spec.version + 1 } } : {};
