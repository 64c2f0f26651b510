import {
  type Duration,
  aws_iam as iam,
  aws_lambda as lambda,
  aws_logs as logs,
  RemovalPolicy,
  Validations,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { bundleFolder } from '../bundles.ts';
import { addPermissions, allow, type Permission, roleWith } from '../policy.ts';

interface FunctionProps {
  /** Folder of the bundle under `lambda/`. */
  readonly bundle: string;
  readonly description: string;
  readonly timeout: Duration;
  readonly retention: logs.RetentionDays;
  readonly environment: Record<string, string>;
  readonly permissions: readonly Permission[];
  /** Permissions that depend on no other resource of the cluster. The function has them as long as it exists. */
  readonly lastingPermissions?: readonly Permission[];
  /** In MiB. */
  readonly memorySize?: number;
  readonly retryAttempts?: number;
  readonly maxEventAge?: Duration;
}

/** A fallback function with its log group, role, and policy. */
export class FallbackFunction extends Construct {
  readonly handler: lambda.Function;
  readonly policy: iam.Policy;
  readonly logGroup: logs.ILogGroup;

  constructor(scope: Construct, id: string, props: FunctionProps) {
    super(scope, id);
    const { bundle, retention, permissions, lastingPermissions = [], ...options } = props;
    const logGroup = new logs.LogGroup(this, 'Log', { retention, removalPolicy: RemovalPolicy.DESTROY });
    this.logGroup = logGroup;
    // Does not allow the creation of the log group, so a deleted log group stays deleted.
    const writeLog = allow('WriteLog', ['logs:CreateLogStream', 'logs:PutLogEvents'], [logGroup.logGroupArn]);
    const role = roleWith(this, 'Role', {
      assumedBy: new iam.ServicePrincipal('lambda.amazonaws.com'),
      policyName: 'Lasting',
      permissions: [writeLog, ...lastingPermissions],
    });
    this.policy = new iam.Policy(this, 'Policy');
    role.attachInlinePolicy(this.policy);
    addPermissions(this.policy, ...permissions);
    this.handler = new lambda.Function(this, 'Handler', {
      memorySize: 512,
      ...options,
      code: lambda.Code.fromAsset(bundleFolder(this, `lambda/${bundle}`)),
      handler: 'index.handler',
      // The oldest supported CDK has no constant for it. Later ones list it for all Regions in `aws-cdk-lib/region-info`.
      runtime: new lambda.Runtime('nodejs26.x', lambda.RuntimeFamily.NODEJS),
      architecture: lambda.Architecture.ARM_64,
      role,
      logGroup,
    });
    // The rule demands the newest runtime that the app's own CDK knows, so it would fail after an upgrade of the CDK.
    Validations.of(this.handler).acknowledge({
      id: 'AwsSolutions-L1',
      reason: 'Each release of Synkti is tested with one supported version of Node.js, and later releases update it.',
    });
  }
}
