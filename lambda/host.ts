/**
 * What all of Synkti's Lambda functions have in common: settings, AWS clients, logging, and the time budget of an
 * invocation. Each function exports a handler that it creates with {@link lambdaHandler}.
 */
import { injectLambdaContext } from '@aws-lambda-powertools/logger/middleware';
import middy from '@middy/core';
import { systemClock } from '@synkti/aws/clock';
import { createFallbackCloud, type OwnCalls } from '@synkti/aws/fallback/cloud';
import { limited, realPause, runScript, type ScriptParts } from '@synkti/aws/fallback/run';
import type { CloudResult } from '@synkti/core/cloud/calls';
import type { ClusterSnapshot } from '@synkti/core/fallback/action';
import { type ClusterLocation, readClusterWithRetries } from '@synkti/core/fallback/cluster-snapshot';
import { onBrokenInvariant } from '@synkti/core/invariant';
import { after, type Context, type MonoMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { environmentCredentials, readSettings, type Settings } from './settings.ts';
import { createTelemetry, type Telemetry } from './telemetry.ts';

/** The dependencies that every handler receives. Tests pass their own. */
export interface HandlerParts extends ScriptParts {
  readonly settings: Settings;
  readonly telemetry: Telemetry;
}

/** The part of Lambda's context that the handlers use. */
export interface LambdaContext {
  getRemainingTimeInMillis(): number;
}

type Handler<E, R> = (event: E, context: LambdaContext) => Promise<R>;

/**
 * Creates the entry point of a function. The first invocation reads the settings and creates the clients, and later
 * ones reuse them. If the settings are invalid, every invocation fails.
 *
 * @param service the function's name in its log lines
 */
export function lambdaHandler<E, R>(
  service: string,
  createHandler: (parts: HandlerParts) => Handler<E, R>,
  ownCalls?: OwnCalls,
) {
  const { logger, metrics, telemetry } = createTelemetry(service, process.env.SYNKTI_CLUSTER ?? 'unknown');
  const initialize = (): Handler<E, R> => {
    onBrokenInvariant((statement) => telemetry.log('error', 'invariant-broken', { statement }));
    return createHandler(createParts(readSettings(process.env), telemetry, ownCalls));
  };
  let handler: Handler<E, R> | null = null;
  // The library's own middleware warns after each call without metrics, and `cdk deploy` prints those lines below an error.
  const publish = (): void => void (metrics.hasStoredMetrics() && metrics.publishStoredMetrics());
  return middy()
    .use(injectLambdaContext(logger))
    .use({ after: publish, onError: publish })
    .handler(async (event: unknown, context: LambdaContext): Promise<R> => {
      handler ??= initialize();
      return handler(event as E, context);
    });
}

function createParts(settings: Settings, telemetry: Telemetry, ownCalls?: OwnCalls): HandlerParts {
  const credentials = async () => environmentCredentials(process.env);
  const cloud = createFallbackCloud({ region: settings.region, credentials }, ownCalls);
  return { settings, telemetry, callAws: limited(cloud.call), clock: systemClock(), pause: realPause };
}

/** Returns the cluster that this function was deployed for. */
export const ownCluster = ({ settings }: HandlerParts): ClusterLocation => ({
  name: settings.cluster,
  parameter: settings.specParameter,
});

/** Reads the function's own cluster, and retries failed reads until `untilMs`. */
export function readCluster(
  parts: HandlerParts,
  untilMs: MonoMs,
  configRetryMs = 0,
): Promise<CloudResult<ClusterSnapshot>> {
  return runScript(readClusterWithRetries(ownCluster(parts), { untilMs, configRetryMs }), parts);
}

/** This is enough for a launch that has just started to finish, and for logging its result. */
const DEFAULT_RESERVE_MS = 20 * SECOND_MS;

/**
 * Returns the time after which a handler should start no more calls. That is `reserveMs` before Lambda's timeout, but
 * the reserve never takes more than half of the remaining time.
 */
export function callDeadline(context: LambdaContext, ctx: Context, reserveMs = DEFAULT_RESERVE_MS): MonoMs {
  const remainingMs = context.getRemainingTimeInMillis();
  return after(ctx.nowMs, Math.max(0, remainingMs - Math.min(reserveMs, remainingMs / 2)));
}
