import type { Outcome } from '@synkti/core/cloud/calls';
import { launchRequest, regularCapacityType } from '@synkti/core/slots/launch';
import { choosePools } from '@synkti/core/slots/pools';
import { diskOfSlot } from '@synkti/core/slots/volume';
import { fullZones, type Place, withoutZones } from '@synkti/core/slots/zone-share';
import { zoneSpotLimit } from '@synkti/core/spec/zone-share';
import { BUCKET } from './setup.ts';
import type { World } from './world.ts';

/** Does the work of a deployment: the first launch of each slot, and its slot record. */
export function launchFirstNodes(world: World): void {
  const { spec, cloud } = world;
  const places: Place[] = [];
  for (const slot of world.slots) {
    const slotLaunch = { slot, generation: 1, attempt: 0 };
    const choicesFor = (capacityType: 'spot' | 'on-demand') =>
      choosePools(spec, { slot, capacityType, isLastResort: false }, { nodes: [], failedZones: [], purpose: 'fill' });
    const limit = regularCapacityType(spec, slotLaunch) === 'spot' ? zoneSpotLimit(spec) : null;
    const [withPlace] = limit === null ? [] : withoutZones(choicesFor('spot'), fullZones(places, limit));
    const capacityType =
      limit !== null && withPlace === undefined ? 'on-demand' : regularCapacityType(spec, slotLaunch);
    const choice = withPlace ?? choicesFor(capacityType)[0];
    places.push(...(withPlace?.zones ?? []).map((zone) => ({ slot, zone })));
    const request = launchRequest(
      spec,
      slotLaunch,
      capacityType,
      choice && { ...choice, diskGiB: diskOfSlot(spec, slot) },
    );
    const outcome = cloud.carryOut({ op: 'launch', request }, 'deployment') as Outcome<'launch'>;
    const launched = { instanceId: (outcome.ok && outcome.value.instanceIds[0]) || '', atMs: world.context().wallMs };
    const plan = withPlace && { plan: { ...withPlace, ...slotLaunch, isNarrow: true, isSpot: true } };
    cloud.carryOut(
      { op: 'writeSlotRecord', bucket: BUCKET, slot, slotLaunch, etag: null, launched, ...plan },
      'deployment',
    );
  }
}
