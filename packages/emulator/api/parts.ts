/** The parts that work without a whole emulator. A program that imports only this file loads no EC2, IAM, or Lambda. */

export { SYSTEM_CLOCK } from '../src/clock.ts';
export { matcher } from '../src/ec2/model/filter.ts';
export { CredentialIssuer, type UserKeys } from '../src/imds/credentials.ts';
export { Imds } from '../src/imds/server.ts';
export type { Tree } from '../src/imds/view.ts';
export type { ContainerEngine } from '../src/machines/containers.ts';
export { Machines } from '../src/machines/machines.ts';
export { createRunDir, type RunDir } from '../src/machines/run-dir.ts';
export { createS3, type S3 } from '../src/s3/service.ts';
export { Secrets, secretsService } from '../src/secretsmanager/service.ts';
export { commandActionsOn } from '../src/ssm/commands.ts';
export { Documents } from '../src/ssm/documents.ts';
export { ParameterStore, ssmService } from '../src/ssm/service.ts';
export { AwsError } from '../src/wire/error.ts';
export { type QueryAction, queryService } from '../src/wire/query-service.ts';
export { type Endpoint, listen, startEndpoint } from '../src/wire/server.ts';
export type { Service } from '../src/wire/service.ts';
export type { XmlObject } from '../src/wire/xml.ts';
