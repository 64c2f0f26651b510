/** Formats `synkti status --json`. It is separate from the view, so that changes of the view do not break scripts. */

import { type ClusterView, cacheHits, contextNotes, type NodeRow, rolloutJson } from '@synkti/client/view';
import { sizeOverrideText } from '@synkti/core/spec/size-override';
import type { MeasuredLoad, Spec } from '@synkti/core/spec/spec';

/** @param suggest completes the commands in a text */
export function statusJson(view: ClusterView, suggest = (text: string): string => text) {
  const { spec } = view;
  const cacheHitPercent = cacheHits(view.nodes);
  const notes = [sizeOverrideText(spec, view.atMs) || [], contextNotes(view.nodes)].flat();
  return {
    format: 1,
    atMs: view.atMs,
    cluster: spec.cluster,
    region: view.region,
    specVersion: spec.version,
    templateVersion: spec.launch.templateVersion,
    release: releaseJson(view),
    rollout: rolloutJson(view),
    desired: spec.desired,
    ...scalingJson(spec, view.load),
    // Null: unknown, because a target group cannot be read.
    serving: view.unknownHealth === null ? view.slots.filter(({ state }) => state === 'serving').length : null,
    spot: view.spot,
    onDemand: view.onDemand,
    spotUsdPerHour: Number(view.spotUsdPerHour.toFixed(6)),
    ...(view.spotVolumesUsdPerHour > 0 && { spotVolumesUsdPerHour: Number(view.spotVolumesUsdPerHour.toFixed(6)) }),
    slots: view.slots.map(({ slot, state, nodes, hint, emptySinceMs }) => ({
      slot,
      state,
      nodes: nodes.map(({ node }) => node.instanceId),
      ...(hint === null ? {} : { nextLaunch: hint }),
      ...(emptySinceMs === null ? {} : { emptySinceMs }),
    })),
    nodes: view.nodes.map(nodeJson),
    pools: view.pools,
    zones: view.zones,
    workloads: view.workloads,
    ...(cacheHitPercent !== null && { cacheHitPercent }),
    issues: view.issues.map(({ command, ...issue }) => ({
      ...issue,
      text: suggest(issue.text),
      ...(command === undefined ? {} : { command: suggest(command) }),
    })),
    ...(notes.length === 0 ? {} : { notes }),
    unseen: view.unseen,
  };
}

/** Null: the agents have recorded nothing about versions. */
function releaseJson({ release }: ClusterView) {
  if (release === null) return null;
  const trial = release.state === 'proven' ? null : release.trial;
  const { reason = null, workload = null, check = null, instanceId = null, log = [] } = trial ?? {};
  return { state: release.state, reason, workload, check, instanceId, log };
}

/** Empty: the number of slots is fixed. */
export const scalingJson = ({ scaling, sizeChange }: Spec, load: readonly MeasuredLoad[]) =>
  scaling === undefined ? {} : { scaling: { ...scaling, measured: load, lastChange: sizeChange ?? null } };

function nodeJson({ node, condition, health, ageMs, usdPerHour, volumeUsdPerHour, old }: NodeRow) {
  const { instanceId, slotLaunch, instanceType, zone, lifecycle, privateIp, launchTimeMs, templateVersion } = node;
  return {
    instanceId,
    slotLaunch,
    condition,
    instanceType,
    zone,
    lifecycle,
    privateIp,
    launchTimeMs,
    ageMs,
    templateVersion,
    old,
    ...(node.context == null ? {} : { contextLength: node.context.tokens }),
    usdPerHour,
    ...(volumeUsdPerHour !== undefined && { volumeUsdPerHour: Number(volumeUsdPerHour.toFixed(6)) }),
    health: health.map(({ arn, state, reason }) => ({ targetGroupArn: arn, state: state ?? 'not-registered', reason })),
  };
}
