/** Functions for the resources of a template. */

export const ROLE = {
  Type: 'AWS::IAM::Role',
  Properties: {
    AssumeRolePolicyDocument: {
      Version: '2012-10-17',
      Statement: { Effect: 'Allow', Principal: { Service: 'lambda.amazonaws.com' }, Action: 'sts:AssumeRole' },
    },
    Policies: [
      {
        PolicyName: 'logs',
        PolicyDocument: { Version: '2012-10-17', Statement: { Effect: 'Allow', Action: 'logs:*', Resource: '*' } },
      },
    ],
  },
};

export const lambda = (code: string, more: object = {}) => ({
  Type: 'AWS::Lambda::Function',
  Properties: {
    Code: { ZipFile: code },
    Handler: 'index.handler',
    Runtime: 'nodejs24.x',
    Role: { 'Fn::GetAtt': ['Role', 'Arn'] },
    Timeout: 20,
    ...more,
  },
});

/** A custom resource function. Its response contains the received properties. */
export const ANSWERS = `
const { request } = require('node:https');
let deletions = 0;
exports.handler = async (event) => {
  const { Mode } = event.ResourceProperties;
  if (Mode === 'throw') throw new Error('on purpose');
  if (Mode === 'silent') return;
  const isDelete = event.RequestType === 'Delete';
  const fails = isDelete ? Mode === 'fail-first-delete' && deletions++ === 0 : Mode === 'fail';
  const body = JSON.stringify({
    Status: fails ? 'FAILED' : 'SUCCESS',
    Reason: 'as requested',
    PhysicalResourceId: event.PhysicalResourceId ?? 'thing-1',
    Data: { Long: Mode === 'long' ? 'x'.repeat(4096) : '', Type: event.RequestType, Size: event.ResourceProperties.Size, Former: event.OldResourceProperties?.Size ?? 'none' },
  });
  await new Promise((resolve, reject) => {
    const put = request(event.ResponseURL, { method: 'PUT', headers: { 'content-length': Buffer.byteLength(body) } }, (answer) => {
      answer.resume();
      answer.on('end', resolve);
    });
    put.on('error', reject);
    put.end(body);
  });
};`;
