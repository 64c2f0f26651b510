/** Experiments without instances. */
import { DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { DeleteParameterCommand, GetParameterCommand, PutParameterCommand } from '@aws-sdk/client-ssm';
import { classify } from '@synkti/aws/errors';
import { listPage } from '@synkti/aws/s3';
import { type ClockSample, clockErrorMs } from '../decide.ts';
import { type Lab, Unclear } from '../lab.ts';
import type { Findings } from '../report.ts';
import { PARAMETER } from '../template.ts';

export async function parameters(lab: Lab): Promise<Findings> {
  const ssm = await lab.session.client('ssm');
  const put = (Value: string) =>
    ssm.send(new PutParameterCommand({ Name: PARAMETER, Value, Type: 'String', Overwrite: true }));
  try {
    // Without this call, any other reason for a refusal would look like the answer.
    await put('{"text":"{ {name} }"}');
    const value = '{"text":"{{name}}"}';
    try {
      await put(value);
    } catch (error) {
      const { code, message } = classify(error);
      if (!/^Validation/.test(code)) throw error;
      return { behavior: { ssmDoubleBraces: 'reject' }, notes: [`SSM returned ${code}: ${message}`] };
    }
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name: PARAMETER }));
    if (Parameter?.Value !== value) throw new Unclear(`SSM accepted the value and returned another one`);
    return { behavior: { ssmDoubleBraces: 'accept' } };
  } finally {
    await ssm.send(new DeleteParameterCommand({ Name: PARAMETER })).catch(() => {});
  }
}

const OBJECTS = 10;

/** Agents compute the age of a lease from the Date header and the times in one list of objects. */
export async function clock(lab: Lab): Promise<Findings> {
  const s3 = await lab.session.client('s3');
  const samples: ClockSample[] = [];
  for (let i = 0; i < OBJECTS; i++) {
    const object = { Bucket: lab.output('Bucket'), Key: `clock/${i}` };
    const began = performance.now();
    await s3.send(new PutObjectCommand({ ...object, Body: 'clock' }));
    await lab.rest(lab.pace.pollMs * (i % 3));
    const { objects, nowMs } = await listPage(s3, { Bucket: object.Bucket, Prefix: object.Key });
    const lastModifiedMs = objects[0]?.modifiedMs ?? Number.NaN;
    samples.push({ lastModifiedMs, dateMs: nowMs, elapsedMs: performance.now() - began });
    await s3.send(new DeleteObjectCommand(object));
  }
  const errorMs = clockErrorMs(samples);
  if (!Number.isFinite(errorMs)) throw new Unclear('S3 sent no Date or no Last-Modified');
  return { measured: { s3ClockErrorMs: errorMs } };
}
