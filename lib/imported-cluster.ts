/**
 * Import of a cluster by its name. The cluster writes its attributes to a parameter, and CloudFormation reads the
 * parameter at deployment.
 */

import {
  Annotations,
  aws_ec2 as ec2,
  type aws_events as events,
  Fn,
  aws_iam as iam,
  aws_s3 as s3,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import type { ISynktiCluster } from './cluster-props.ts';
import { clusterRule } from './events.ts';
import { attributesParameterName, specParameterName } from './names.ts';
import { RELEASE } from './release.ts';
import type { Scaling } from './scaling.ts';
import { TASK_FEATURES } from './task-features.ts';
import { grantSubmit } from './tasks.ts';

/**
 * Writes the parameter that {@link ImportedCluster} reads. All releases select its items by position, so new ones go at
 * the end. `synkti submit` reads the features and the release.
 */
export function publishAttributes(scope: Construct, cluster: ISynktiCluster): void {
  new ssm.StringParameter(scope, 'Attributes', {
    parameterName: attributesParameterName(cluster.clusterName),
    description: 'Bucket, role, and security group for SynktiCluster.fromClusterName',
    stringValue: [
      cluster.bucket.bucketName,
      cluster.role.roleArn,
      cluster.securityGroup.securityGroupId,
      `features=${TASK_FEATURES.join(' ')}`,
      `release=${RELEASE}`,
    ].join(','),
  });
}

export class ImportedCluster extends Construct implements ISynktiCluster {
  readonly role: iam.IRole;
  readonly grantPrincipal: iam.IPrincipal;
  readonly securityGroup: ec2.ISecurityGroup;
  readonly connections: ec2.Connections;
  readonly bucket: s3.IBucket;
  readonly specParameter: ssm.IStringParameter;
  readonly clusterName: string;

  constructor(scope: Construct, id: string, clusterName: string) {
    super(scope, id);
    this.clusterName = clusterName;
    const attributes = ssm.StringParameter.valueForStringParameter(this, attributesParameterName(clusterName));
    const attribute = (index: number): string => Fn.select(index, Fn.split(',', attributes));
    this.bucket = s3.Bucket.fromBucketName(this, 'Bucket', attribute(0));
    this.role = iam.Role.fromRoleArn(this, 'NodeRole', attribute(1));
    this.grantPrincipal = this.role;
    this.securityGroup = ec2.SecurityGroup.fromSecurityGroupId(this, 'SecurityGroup', attribute(2));
    this.connections = this.securityGroup.connections;
    this.specParameter = ssm.StringParameter.fromStringParameterName(this, 'Spec', specParameterName(clusterName));
  }

  addScaling(_target: Scaling): void {
    Annotations.of(this).addError(
      `Cannot scale the imported cluster ${this.clusterName}. Set scaling in the app that defines the cluster.`,
    );
  }

  onEvent(eventName: string, options?: events.OnEventOptions): events.Rule {
    return clusterRule(this, eventName, options);
  }

  grantSubmit(grantee: iam.IGrantable): iam.Grant {
    return grantSubmit(this, grantee);
  }
}
