/**
 * CloudWatch's alarms and metrics. Current SDKs use JSON, older
 * ones the query protocol. The service supports both.
 */
import {
  DescribeAlarmHistoryCommand,
  DescribeAlarmsCommand,
  GetMetricDataCommand,
  ListMetricsCommand,
  PutMetricDataCommand,
  SetAlarmStateCommand,
} from '@aws-sdk/client-cloudwatch';
import { hash32 } from '@synkti/core/rng';
import type { TrafficSeries } from '../balancer/traffic.ts';
import { action, plain } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import { jsonService } from '../wire/json-service.ts';
import { queryService } from '../wire/query-service.ts';
import type { RequestHeaders, Service } from '../wire/service.ts';
import { customPoints, listMetrics } from './custom-metrics.ts';
import { type Dashboards, dashboardActions } from './dashboards.ts';
import { type AlarmSource, describeAlarmHistory, describeAlarms } from './describe.ts';
import { type DataRequest, readDataRequest } from './input.ts';
import { BALANCER_NAMESPACE, type Point, pointsOf } from './metrics.ts';
import { putMetricData, setAlarmState } from './put.ts';
import type { Samples } from './samples.ts';

interface CloudwatchHost {
  /** Wall clock, in ms. */
  readonly now: () => number;
  readonly traffic: () => readonly TrafficSeries[];
  readonly alarms: AlarmSource;
  readonly samples: Samples;
  readonly dashboards: Dashboards;
}

const NAME = 'monitoring';

export function cloudwatchService({ now, traffic, alarms, samples, dashboards }: CloudwatchHost): Service {
  const page = (input: unknown) => pageOf(readDataRequest(input), traffic(), samples, now());
  const json = jsonService({
    name: NAME,
    targetPrefix: 'GraniteServiceVersion20100801',
    actions: {
      GetMetricData: { run: page },
      ListMetrics: { run: (input) => listMetrics(samples, input) },
      DescribeAlarms: { run: (input) => describeAlarms(alarms, input) },
      DescribeAlarmHistory: { run: (input) => describeAlarmHistory(alarms, input) },
      SetAlarmState: { run: (input) => setAlarmState(alarms, input) },
      ...dashboardActions(dashboards),
      PutMetricData: { run: (input) => putMetricData(samples, input) },
    },
    queryCodes: {},
  });
  const query = queryService({
    name: NAME,
    protocol: 'query',
    namespace: 'http://monitoring.amazonaws.com/doc/2010-08-01/',
    actions: new Map([
      action(GetMetricDataCommand, (input) => page(plain(input))),
      action(ListMetricsCommand, (input) => listMetrics(samples, plain(input))),
      action(DescribeAlarmsCommand, (input) => describeAlarms(alarms, plain(input))),
      action(DescribeAlarmHistoryCommand, (input) => describeAlarmHistory(alarms, plain(input))),
      action(SetAlarmStateCommand, (input) => setAlarmState(alarms, plain(input))),
      action(PutMetricDataCommand, (input) => putMetricData(samples, plain(input))),
    ]),
  });
  const serviceFor = (headers: RequestHeaders): Service => (headers['x-amz-target'] === undefined ? query : json);
  return {
    name: NAME,
    error: (status, code, message, asked) => serviceFor(asked).error(status, code, message, asked),
    actionOf: (request) => serviceFor(request.headers).actionOf(request),
    handle: (request) => {
      const service = serviceFor(request.headers);
      if (service === query && request.headers['smithy-protocol']?.startsWith('rpc-v2')) {
        throw new AwsError(
          'UnknownOperationException',
          'The emulator supports JSON and the query protocol, but not CBOR',
        );
      }
      return service.handle(request);
    },
  };
}

/** The end of a page: after this point of this query. */
interface PageCursor {
  readonly index: number;
  readonly atMs: number;
}

/**
 * Returns one page of GetMetricData: the queries in order, each with its points in the requested order, up to the
 * maximum number of points. Later pages omit completed queries.
 *
 * @throws AwsError `InvalidNextToken`
 */
function pageOf(request: DataRequest, series: readonly TrafficSeries[], samples: Samples, nowMs: number) {
  const { StartTime: startMs, EndTime: endMs, NextToken } = request;
  const descending = request.ScanBy === 'TimestampDescending';
  const cursor = NextToken === undefined ? null : cursorIn(request, NextToken);
  const isLeft = (index: number, { atMs }: Point): boolean =>
    cursor === null || index > cursor.index || (descending ? atMs < cursor.atMs : atMs > cursor.atMs);
  const MetricDataResults = [];
  let room = request.MaxDatapoints;
  let end: PageCursor | null = null;
  let isComplete = true;
  for (const [index, { Id, Label, MetricStat, ReturnData }] of request.MetricDataQueries.entries()) {
    if (!ReturnData || (cursor !== null && index < cursor.index)) continue;
    const span = { startMs, endMs, nowMs };
    // AWS has no shorter periods for a load balancer. The nodes of a rehearsal use them to read its shortened minutes.
    const isOfBalancer = MetricStat.Metric.Namespace === BALANCER_NAMESPACE && MetricStat.Period >= 60;
    const points = isOfBalancer ? pointsOf(MetricStat, series, span) : customPoints(MetricStat, samples, span);
    if (descending) points.reverse();
    const left = points.filter((point) => isLeft(index, point));
    if (left.length === 0 && index === cursor?.index) continue;
    const shown = left.slice(0, room);
    room -= shown.length;
    const last = shown.at(-1);
    if (last !== undefined) end = { index, atMs: last.atMs };
    if (shown.length < left.length) isComplete = false;
    MetricDataResults.push({
      Id,
      Label: Label ?? MetricStat.Metric.MetricName,
      Timestamps: shown.map(({ atMs }) => new Date(atMs)),
      Values: shown.map(({ value }) => value),
      StatusCode: shown.length < left.length ? 'PartialData' : 'Complete',
    });
  }
  const NextPage = isComplete || end === null ? undefined : tokenOf(request, end);
  return { MetricDataResults, Messages: [], NextToken: NextPage };
}

/** Binds a token to the request that produced it. */
const hashOf = ({ NextToken, MaxDatapoints, ...request }: DataRequest): string =>
  hash32(JSON.stringify(request)).toString(16);

const tokenOf = (request: DataRequest, { index, atMs }: PageCursor): string =>
  Buffer.from(`${hashOf(request)} ${index} ${atMs}`).toString('base64url');

function cursorIn(request: DataRequest, token: string): PageCursor {
  const parts = /^([0-9a-f]{1,8}) (\d{1,3}) (\d{1,16})$/.exec(Buffer.from(token, 'base64url').toString('latin1'));
  if (parts === null || parts[1] !== hashOf(request)) {
    throw new AwsError('InvalidNextToken', 'The next token is not valid for this request');
  }
  return { index: Number(parts[2]), atMs: Number(parts[3]) };
}
