/** Exports of pandas, R, CloudWatch, Grafana, and the AWS CLI. */
import { describe, expect, it } from 'vitest';
import { loadFrom } from '../src/load.ts';

/** Returns the steps as `rate for seconds`, and the note. */
function read(csv: string): { readonly steps: string; readonly note: string } {
  const notes: string[] = [];
  const load = loadFrom(csv, 'load.csv', (note) => notes.push(note));
  const starts = [...load.keys()].filter((second) => load[second] !== load[second - 1]);
  const steps = starts.map((from, at) => `${load[from]} for ${(starts[at + 1] ?? load.length) - from}`);
  return { steps: steps.join(', '), note: notes.join() };
}

describe('a file with seconds', () => {
  it.each([
    ['an index of pandas', ',seconds,rps\n0,0,100\n1,600,300\n2,1200,0', 3],
    ['a filtered index', ',t,load\n4,0,100\n9,600,300\n7,1200,0', 3],
    ['an index of R', '"","time","rate"\n"1",0,100\n"2",600,300\n"3",1200,0', 3],
    ['an index that was read and saved again', ',Unnamed: 0,seconds,users\n0,0,0,100\n1,1,600,300\n2,2,1200,0', 4],
    ['the seconds as the index', ',rps,errors\n0,100,1\n600,300,2\n1200,0,3', 2],
    ['the load first', 'rps;seconds\n100;0\n300;600\n0;1200', 1],
    ['a name first', 'service;seconds;rps\nweb;0;100\nweb;600;300\nweb;1200;0', 3],
    ['another metric first', 'seconds,errors,web\n0,1,100\n600,2,300\n1200,3,0', 3],
    ['a better title later', 'seconds,users,requests\n0,1,100\n600,2,300\n1200,3,0', 3],
    ['unknown titles', 'a,b,c\n0,100,1\n600,300,2\n1200,0,3', 2],
    ['further numbers', 'seconds,load,total requests,retry count\n0,100,1,1\n600,300,2,1\n1200,0,3,1', 2],
    ['a response time', 'at,rps,time\n0,100,9\n600,300,7\n1200,0,8', 2],
    ['a row with units', ',time,rps\n,(min),(1/s)\n0,0,100\n1,10,300\n2,20,0', 3],
    ['only a peak', 'seconds,peak\n0,100\n600,300\n1200,0', 2],
    ['requests in a longer time', 'seconds,requests per 5 minutes\n0,30000\n600,90000\n1200,0', 2],
    ['minutes', 'Time (min),rps\n0,100\n10,300\n20,0', 2],
    ['milliseconds', 'time_ms,rps\n0,100\n600000,300\n1200000,0', 2],
    ['requests per minute', 'seconds,requests/min\n0,6000\n600,18000\n1200,0', 2],
    ['requests per hour', 'seconds,requests per hour\n0,360000\n600,1080000\n1200,0', 2],
    ['a year as its title', '2026\nseconds,rps\n0,100\n600,300\n1200,0', 2],
    ['a year and no header', '2026\n0,100\n600,300\n1200,0', 2],
    ['a date as its title', '2026-11-02 10:00,Shop\nseconds,rps\n0,100\n600,300\n1200,0', 2],
    ['numbers as titles', 'seconds,200,500\n0,100,1\n600,300,2\n1200,0,3', 2],
  ])('is read with %s', (_, csv, column) => {
    const { steps, note } = read(csv);
    expect(steps).toBe('100 for 600, 300 for 600');
    expect(note).toContain(`the load is column ${column}`);
  });

  it('converts days', () => {
    expect(read('day,requests per day\n0,86400\n2,0').steps).toBe('1 for 172800');
  });

  it('keeps a rising load for each second', () => {
    expect(read('seconds,users,errors\n0,0,1\n1,5,1\n2,9,1').steps).toBe('0 for 1, 5 for 1');
  });

  it.each([
    [',Sekunden,Anfragen\n0,0,100\n1,600,300\n2,1200,0', 'column 1 can be the time, or only the number of the row'],
    ['0\t0\t100\n1\t600\t300\n2\t1200\t0', 'column 1 can be the time'],
    ['seconds\trps\n1\t0\t100\n2\t600\t300\n3\t1200\t0', 'column 1 can be the time'],
    [',seconds,rps\n0,0,100\n1,1,200,300\n2,1800,0', 'line 3, column 4'],
    [',seconds,rps\n0,0,100\n1,600,300\n2,500,0', 'line 4, column 2 is "500"'],
    [',seconds,a,b\n0,0,100,1\n1,600,300,1', 'the load can be column 3 ("a") or column 4 ("b")'],
    ['seconds,errors,rps\n0,1,\n600,2,', 'has no column with requests: column 2 ("errors") is another metric'],
    [',start,rps\n3,0,100\n7,600,300\n9,1200,0', 'column 1 can be the time'],
    ['id,start,rps\n101,0,100\n102,600,300', 'column 1 can be the time'],
    ['0\n600,100\n1200,0', 'line 1, column 2 is empty'],
  ])('is refused: %j', (csv, message) => {
    expect(() => read(csv)).toThrow(message);
  });
});

describe('an export with timestamps', () => {
  const rows = (titles: string, ...values: readonly string[]): string =>
    `${titles}\n${values.map((value, at) => `2026-11-02 10:0${at}:00,${value}`).join('\n')}`;
  const [COUNTED, RATED] = ['100 for 60, 200 for 60', '6000 for 60'];

  it.each([
    ['AWS/ApplicationELB LoadBalancer:app/infosec-web/1 RequestCount', COUNTED],
    ['app/sec/1 RequestCount', COUNTED],
    ['rate-limiter RequestCount', COUNTED],
    ['RequestCount_Sum', COUNTED],
    ['request_count', COUNTED],
    ['sum(increase(http_requests_total[$__interval]))', COUNTED],
    ['sum(increase(http_requests_total[5m]))', '20 for 60'],
    ['sum(increase(http_requests_total[5m])) / 300', RATED],
    ['sum(irate(http_requests_total[5m]))', RATED],
    ['"sum by (a) (rate(http_server_requests_seconds_count{uri=""/a""}[1m]))"', RATED],
    ['request_count_per_s', RATED],
    ['RequestCount / PERIOD(m1)', RATED],
    ['Sum of requests-per-second', RATED],
  ])('has the unit of its title %s', (title, steps) => {
    expect(read(rows(`Time,${title}`, '6000', '12000')).steps).toBe(steps);
  });

  it.each([
    ['RequestCount/300', 'is a formula'],
    ['sum(http_requests_total)', 'is a counter that only grows'],
    ['sum(rate(http_requests_total[1m])) * 60', 'is a formula'],
    ['increase(http_requests_total[$__range])', 'has an unknown window'],
  ])('is refused with the title %s', (title, reason) => {
    expect(() => read(rows(`Time,${title}`, '1', '2'))).toThrow(`load.csv: column 2 ("${title}") ${reason}`);
  });

  it.each([
    'Id,m1,m2\nFull label,AWS/ApplicationELB TargetResponseTime,AWS/ApplicationELB RequestCount\nLabel,slow,web',
    'Label,HTTPCode_Target_5XX_Count,RequestCount',
    'Label,RequestCountPerTarget,RequestCount',
    'LABEL,REQUESTCOUNTPERTARGET,REQUESTCOUNT',
    'Label,HealthyHostCount,RequestCount',
  ])('selects the requests among the metrics %j', (titles) => {
    const { steps, note } = read(rows(titles, '5,6000', ',12000'));
    expect([steps, note]).toEqual([COUNTED, expect.stringContaining('the load is column 3')]);
  });

  it.each([
    'Time,web-1,web-2',
    'Time,rate(requests_total{status=~"5.."}[5m]),total',
    'Label,shop RequestCount,blog RequestCount',
  ])('has two readings with %s', (titles) => {
    expect(() => read(rows(titles, '1,2', '3,4'))).toThrow(/the load can be column 2 .* or column 3 /);
  });

  it.each(['ActiveConnectionCount', 'RequestCountPerTarget', 'rate(request_duration_seconds_sum[5m])'])(
    'has no load in %s',
    (title) => {
      expect(() => read(rows(`Time,${title}`, '1', '2'))).toThrow('has no column with requests');
    },
  );

  it('finds the period if most rows are missing, and if the times are uneven', () => {
    const sums = (...times: readonly string[]) =>
      read(`Time,Sum\n${times.map((one) => `2026-11-02 ${one},6`).join('\n')}`).note;
    expect(sums('10:00', '10:10', '10:25')).toContain('in 300 s');
    expect(sums('10:00:00', '10:05:00', '10:10:01')).toContain('in 300 s');
  });

  it('can have an index', () => {
    expect(read(',Timestamp,Sum\n0,2026-11-02 10:01:00+00:00,12000\n1,2026-11-02 10:00:00+00:00,6000').steps).toBe(
      COUNTED,
    );
  });

  it('can be the text output of the AWS CLI', () => {
    const line = (values: string, minute: number): string =>
      `DATAPOINTS\t${values}\t2026-11-02T10:0${minute}:00+00:00\tCount\n`;
    expect(read(`RequestCount\n${line('12000.0', 1)}${line('6000.0', 0)}`).steps).toBe(COUNTED);
    expect(() => read((line('0.2', 0) + line('0.3', 1)).replaceAll('Count', 'Seconds'))).toThrow('another metric');
    expect(() => read(line('1.0\t6000.0', 0) + line('1.0\t12000.0', 1))).toThrow('can be column 2 or column 3');
  });

  it.each([
    ['{\n "Label": "RequestCount",\n "Datapoints": []\n}', 'is JSON'],
    ['TIMESTAMPS\t2026-11-02T10:00:00+00:00\nVALUES\t6000.0', 'has its times and its values in separate rows'],
  ])('names the form %j', (text, message) => {
    expect(() => read(text)).toThrow(`load.csv ${message}`);
  });
});

describe('a file with the whole load and its parts', () => {
  it.each([
    ['seconds,total,get_rps', 100],
    ['seconds,All,get_rps', 100],
    ['seconds,requests,api_rps', 100],
    ['seconds,value,get_rps', 100],
    ['seconds,rps,baseline_rps', 100],
    ['seconds,rps,total', 100],
    ['seconds,get_rps,total', 7],
  ])('takes the whole load from %s', (header, rate) => {
    expect(read(`${header}\n0,100,7\n60,0,0`).steps).toBe(`${rate} for 60`);
  });

  it.each([
    ['get_rps', 'post_rps'],
    ['total', 'rps'],
  ])('names both %s and %s, which fit equally', (one, other) => {
    expect(() => read(`seconds,${one},${other}\n0,100,7\n60,0,0`)).toThrow(
      `column 2 ("${one}") or column 3 ("${other}")`,
    );
  });
});
