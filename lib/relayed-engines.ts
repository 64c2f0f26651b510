/**
 * Turns on the endpoint with which vLLM parses token IDs into chat chunks (derender). An answer relay needs it to continue
 * tool calls.
 *
 * The flag also opens paths that clients must not reach, some of them below `/v1/`. The relay calls the engines through
 * their load balancer, so a rule there that refused those paths would refuse the relay too. Engines behind a public load
 * balancer therefore do not get the flag, and vLLM itself refuses the paths with status 403.
 */
import { Token } from 'aws-cdk-lib';
import type { Bound } from './load-balancing.ts';
import { countsAsPublic } from './model-paths.ts';
import type { Finding } from './validation/finding.ts';
import type { Workload, WrittenWorkload } from './workload.ts';

const FLAG = '--enable-scale-out';
/** The makers' images, also in a mirror. vLLM does not start with a flag that it lacks, so other images get none. */
const RELEASED_IMAGE = /(?:^|\/)vllm-openai(?:-[\w-]+)?:v(\d+)\.(\d+)\.\d+(?:[-.@]|$)/;
/** The first release that is known to have the flag is 0.32. */
const FIRST_MINOR = 32;

/** The vLLM workloads of a cluster, and whether a relay is in front of them. */
export class RelayedEngines {
  hasRelay = false;
  /** By the name of the workload: why it does not get the flag, or null if it does. */
  readonly #obstacles = new Map<string, string | null>();

  add(workload: Workload, { isPublic }: Bound): void {
    const { image = '', args = [] } = workload._container ?? {};
    // The app has made its own choice.
    if (!workload._isVllm || args.some((arg) => /^--(no[-_])?enable[-_]scale[-_]out\b/.test(arg))) return;
    this.#obstacles.set(
      workload.name,
      countsAsPublic(isPublic, workload) ? balancerObstacle(isPublic) : imageObstacle(image),
    );
  }

  /** Returns a workload as it appears in the spec. The relay is created after its cluster, so call this at synth. */
  withFlag(written: WrittenWorkload): WrittenWorkload {
    if (!this.hasRelay || written.kind !== 'container' || this.#obstacles.get(written.name) !== null) return written;
    return { ...written, args: [...(written.args ?? []), FLAG] };
  }

  advice(): Finding[] {
    return [...this.#obstacles].flatMap(([name, obstacle]): Finding[] =>
      obstacle === null
        ? []
        : [['synkti:toolCalls', `Tool calls of the workload ${name} cannot continue on another node, ${obstacle}`]],
    );
  }
}

function balancerObstacle(isPublic: boolean | undefined): string {
  const fix = isPublic
    ? 'Give the cluster an internal load balancer, and make only the relay public.'
    : 'If the load balancer of the cluster is internal, set internetFacing: false in its LoadBalancing.';
  return `because that needs paths of vLLM that a public load balancer must not serve. ${fix}`;
}

function imageObstacle(image: string): string | null {
  const [, major, minor] = RELEASED_IMAGE.exec(image) ?? [];
  if (Number(major) > 0 || Number(minor) >= FIRST_MINOR) return null;
  const needs = `because that needs vLLM 0.${FIRST_MINOR} or later`;
  if (major !== undefined) return `${needs}. Use a newer image.`;
  const shown = Token.isUnresolved(image) ? 'its image' : `the image ${image}`;
  return `${needs}, and the version of ${shown} is unknown. If it is new enough, add ${FLAG} to args.`;
}
