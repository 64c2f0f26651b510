/**
 * Measures how fast this node transfers files. The worker uses the rate to predict how long a save takes in a drain.
 */
import { ASSUMED_BYTES_PER_SECOND } from '@synkti/core/tasks/worker/drain/drain';
import { MIB, SECOND_MS } from '@synkti/core/units';

/** With fewer bytes than this, a sample mostly measures latency. */
const MIN_SAMPLE_BYTES = 16 * MIB;
/** On a slow link, a smaller sample is also meaningful, if it has at least this size and duration. */
const MIN_SLOW_SAMPLE = { bytes: MIB / 4, ms: 2 * SECOND_MS };
/** The weight of earlier samples halves with each such period of transfer time. */
const HALF_LIFE_MS = 15 * SECOND_MS;
/** The minimum duration of a sample that ends while transfers are still running. */
const MIN_SAMPLE_MS = SECOND_MS;
/**
 * A request's bytes count only when it completes. While transfers are running, a sample may therefore end only when the
 * bytes in flight are at most this fraction of the completed bytes.
 */
const MAX_IN_FLIGHT_FRACTION = 0.1;

interface Sample {
  readonly bytes: number;
  readonly ms: number;
}

/** A request for a pack reads all of its chunks, but sends only those that the bucket lacks. */
export interface RequestCost {
  readonly readBytes: number;
  readonly sentBytes: number;
}

const EMPTY_SAMPLE: Sample = { bytes: 0, ms: 0 };

/** Adds a sample to an exponentially weighted sum of earlier ones. */
function addWeighted(earlier: Sample, { bytes, ms }: Sample): Sample {
  const decay = 0.5 ** (ms / HALF_LIFE_MS);
  return { bytes: earlier.bytes * decay + bytes, ms: earlier.ms * decay + ms };
}

const bytesPerSecondIn = ({ bytes, ms }: Sample): number => (bytes * SECOND_MS) / ms;

export type BandwidthMeter = ReturnType<typeof createMeter>;

/**
 * Creates a meter for one direction. The rate is the bytes of completed requests, divided by the time during which at
 * least one transfer was running. That time includes reading and hashing, because a drain needs the duration of a whole
 * save. Parallel requests tend to finish together, so the gap between two completions says nothing about the rate.
 *
 * The meter reports the lower of two averages. One favors the latest samples, so it notices a link that becomes slower,
 * but by the end of a long upload it has forgotten the hashing at the start. The other treats each busy period, in
 * which transfers run without a pause, as a single sample.
 */
export function createMeter(nowMs: () => number, onRate: (bytesPerSecond: number) => void) {
  /** The exponentially weighted sums of all finished samples. */
  let recent = EMPTY_SAMPLE;
  /** The exponentially weighted sums of the busy periods before the latest one. */
  let earlierPeriods = EMPTY_SAMPLE;
  /** The plain sums of the finished samples in the latest busy period. */
  let period = EMPTY_SAMPLE;
  let activeTransfers = 0;
  let inFlightBytes = 0;
  let sampleStartMs = 0;
  let sampleBytes = 0;
  /** The part of `sampleBytes` that was only read. */
  let unsentBytes = 0;
  let lastRate = ASSUMED_BYTES_PER_SECOND;
  /** Once a busy period has had a meaningful sample, its later samples count too, however small they are. */
  let hasMeaningfulSample = false;

  function finishSample(): void {
    const sampleMs = nowMs() - sampleStartMs;
    const isSlowLink = sampleBytes >= MIN_SLOW_SAMPLE.bytes && sampleMs >= MIN_SLOW_SAMPLE.ms;
    hasMeaningfulSample ||= sampleMs > 0 && (sampleBytes >= MIN_SAMPLE_BYTES || isSlowLink);
    // The next save may have to send all that it reads. So only sent bytes may raise the rate, and only read bytes may
    // lower it. If the last rate lies between the two, the sample is consistent with it and is ignored.
    const expectedBytes = (lastRate * sampleMs) / SECOND_MS;
    const bytes = sampleBytes <= expectedBytes ? sampleBytes : sampleBytes - unsentBytes;
    if (hasMeaningfulSample && (bytes === sampleBytes || bytes > expectedBytes)) {
      recent = addWeighted(recent, { bytes, ms: sampleMs });
      period = { bytes: period.bytes + bytes, ms: period.ms + sampleMs };
      const rate = Math.min(bytesPerSecondIn(recent), bytesPerSecondIn(addWeighted(earlierPeriods, period)));
      lastRate = Math.max(1, Math.round(rate));
      onRate(lastRate);
    }
    sampleStartMs += sampleMs;
    sampleBytes = 0;
    unsentBytes = 0;
  }

  return {
    /** Runs the transfer of a whole file, and counts its time. */
    async trackTransfer<T>(transfer: () => Promise<T>): Promise<T> {
      if (activeTransfers === 0) {
        sampleStartMs = nowMs();
        hasMeaningfulSample = false;
        earlierPeriods = addWeighted(earlierPeriods, period);
        period = EMPTY_SAMPLE;
      }
      activeTransfers += 1;
      try {
        return await transfer();
      } finally {
        activeTransfers -= 1;
        if (activeTransfers === 0) finishSample();
      }
    },

    /**
     * Runs one request of a transfer, and counts its bytes if it succeeds.
     * @param costOf is for a request whose bytes are only an estimate until it has ended
     */
    async trackRequest<T>(bytes: number, request: () => Promise<T>, costOf?: (result: T) => RequestCost): Promise<T> {
      inFlightBytes += bytes;
      const result = await request().finally(() => {
        inFlightBytes -= bytes;
      });
      const { readBytes = bytes, sentBytes = bytes } = costOf?.(result) ?? {};
      sampleBytes += readBytes;
      unsentBytes += readBytes - sentBytes;
      const hasLittleInFlight = inFlightBytes > 0 && inFlightBytes <= sampleBytes * MAX_IN_FLIGHT_FRACTION;
      if (hasLittleInFlight && sampleBytes >= MIN_SAMPLE_BYTES && nowMs() - sampleStartMs >= MIN_SAMPLE_MS) {
        finishSample();
      }
      return result;
    },
  };
}

/** Uploads are slower, because a large file is hashed before it is sent, whereas a download is hashed as it arrives. */
const UPLOAD_TO_DOWNLOAD_RATIO = 0.5;

/** Creates a node's two meters. Until an upload has been measured, the upload rate is estimated from downloads. */
export function createMeters(nowMs: () => number, onUploadRate: (bytesPerSecond: number) => void) {
  let hasMeasuredUpload = false;
  return {
    uploads: createMeter(nowMs, (rate) => {
      hasMeasuredUpload = true;
      onUploadRate(rate);
    }),
    downloads: createMeter(nowMs, (rate) => {
      // Small files download slowly on any network, so an estimate may only raise the worker's default rate. With too
      // low a rate, the worker would reserve time for the upload that the task needs to write its checkpoint.
      const estimate = Math.ceil(rate * UPLOAD_TO_DOWNLOAD_RATIO);
      if (!hasMeasuredUpload && estimate > ASSUMED_BYTES_PER_SECOND) onUploadRate(estimate);
    }),
  };
}
