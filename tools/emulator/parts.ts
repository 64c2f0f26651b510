/** The parts that work without a whole emulator. A program that imports only this file loads no EC2, IAM, or Lambda. */

export { SYSTEM_CLOCK } from './clock.js';
export { matcher } from './ec2/model/filter.js';
export { CredentialIssuer, type UserKeys } from './imds/credentials.js';
export { Imds } from './imds/server.js';
export type { Tree } from './imds/view.js';
export type { ContainerEngine } from './machines/containers.js';
export { Machines } from './machines/machines.js';
export { createRunDir, type RunDir } from './machines/run-dir.js';
export { createS3, type S3 } from './s3/service.js';
export { Secrets, secretsService } from './secretsmanager/service.js';
export { commandActionsOn } from './ssm/commands.js';
export { Documents } from './ssm/documents.js';
export { ParameterStore, ssmService } from './ssm/service.js';
export { AwsError } from './wire/error.js';
export { type QueryAction, queryService } from './wire/query-service.js';
export { type Endpoint, listen, startEndpoint } from './wire/server.js';
export type { Service } from './wire/service.js';
export type { XmlObject } from './wire/xml.js';
