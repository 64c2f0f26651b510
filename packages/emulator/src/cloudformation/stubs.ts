/**
 * Stubs for resources of other stacks that the template requires. They keep the original name, exist as long as the
 * stack, and appear in its notes.
 */
import { DescribeSubnetsCommand } from '@aws-sdk/client-ec2';
import {
  type Action,
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  DeleteLoadBalancerCommand,
  DeleteTargetGroupCommand,
  DescribeListenersCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { DeleteBucketCommand, DeleteObjectCommand, HeadBucketCommand } from '@aws-sdk/client-s3';
import { known, type StackContext } from './resource-type.ts';

export class Stubs {
  readonly #context: Pick<StackContext, 'cloud' | 'clients' | 'note' | 'atEnd'>;
  #balancers = 0;
  /** Listeners by their ARN in the template. */
  readonly #listeners = new Map<string, Promise<string>>();

  constructor(context: Pick<StackContext, 'cloud' | 'clients' | 'note' | 'atEnd'>) {
    this.#context = context;
  }

  /** Creates a target group, and a load balancer that forwards every request to it. */
  async targetGroup(arn: string, healthPath: string): Promise<void> {
    const { cloud, clients, note, atEnd } = this.#context;
    if (cloud.elb.targetGroups().some((one) => one.arn === arn)) return;
    cloud.elb.adoptGroup(arn, healthPath);
    atEnd(() => clients.elb.send(new DeleteTargetGroupCommand({ TargetGroupArn: arn })));
    const { name } = await this.#balancer({ Type: 'forward', TargetGroupArn: arn });
    note(
      null,
      `The target group ${arn} belongs to another stack. The emulator creates the load balancer ${name} for it, with a health check of ${healthPath} every 5 s.`,
    );
  }

  /** Returns the ARN of a listener in the emulator, so that requests reach the rules of the stack. */
  listener(arn: string): Promise<string> {
    const found = this.#listeners.get(arn) ?? this.#findListener(arn);
    this.#listeners.set(arn, found);
    return found;
  }

  async #findListener(arn: string): Promise<string> {
    const { clients, note } = this.#context;
    if (await exists(clients.elb.send(new DescribeListenersCommand({ ListenerArns: [arn] })))) return arn;
    const notFound = { Type: 'fixed-response', FixedResponseConfig: { StatusCode: '404' } } as const;
    const { name, listenerArn } = await this.#balancer(notFound);
    note(null, `The listener ${arn} belongs to another stack. The emulator creates the load balancer ${name} instead.`);
    return listenerArn;
  }

  async #balancer(action: Action): Promise<{ readonly name: string; readonly listenerArn: string }> {
    const { clients, atEnd } = this.#context;
    const { Subnets } = await clients.ec2.send(new DescribeSubnetsCommand({}));
    // The first subnet of each zone is the emulator's own, which fits into any VPC.
    const oneAZone = new Map([...(Subnets ?? [])].reverse().map((one) => [one.AvailabilityZone, one.SubnetId ?? '']));
    const name = `imported-${++this.#balancers}`;
    const { LoadBalancers } = await clients.elb.send(
      new CreateLoadBalancerCommand({ Name: name, Scheme: 'internal', Subnets: [...oneAZone.values()] }),
    );
    const LoadBalancerArn = known(LoadBalancers?.[0]?.LoadBalancerArn, 'load balancer');
    atEnd(() => clients.elb.send(new DeleteLoadBalancerCommand({ LoadBalancerArn })));
    const { Listeners } = await clients.elb.send(
      new CreateListenerCommand({ LoadBalancerArn, Protocol: 'HTTP', Port: 80, DefaultActions: [action] }),
    );
    return { name, listenerArn: known(Listeners?.[0]?.ListenerArn, 'listener') };
  }

  /** Creates an empty bucket, because the content of the real one is unknown. */
  async bucket(Bucket: string): Promise<void> {
    const { clients, cloud, note, atEnd } = this.#context;
    if (await exists(clients.s3.send(new HeadBucketCommand({ Bucket })))) return;
    cloud.s3.createBucket(Bucket);
    atEnd(async () => {
      for (const { bucket, key } of cloud.s3.objects()) {
        if (bucket === Bucket) await clients.s3.send(new DeleteObjectCommand({ Bucket, Key: key }));
      }
      await clients.s3.send(new DeleteBucketCommand({ Bucket }));
    });
    note(null, `The bucket ${Bucket} belongs to another stack. The emulator uses an empty one instead.`);
  }

  /** Creates a secret with the same ARN. Its values are texts without a meaning. */
  secret(arn: string, keys: readonly string[]): void {
    const { secrets } = this.#context.cloud;
    const { note, atEnd } = this.#context;
    if (secrets.find(arn) !== null) return;
    const name = arn.split(':secret:')[1] ?? arn;
    // Secrets Manager adds six random characters to the name. References can omit them.
    const plain = name.replace(/-(?=\w*[A-Z\d])\w{6}$/, '');
    if (plain !== name) secrets.adopt(plain, arn);
    const value = JSON.stringify(Object.fromEntries(keys.map((key) => [key, 'rehearsal'])));
    const SecretString = keys.length === 0 ? 'rehearsal' : value;
    const { ARN } = secrets.create(plain, { SecretString });
    atEnd(() => secrets.delete(ARN, null));
    note(null, `The stack does not create the secret ${name}. The emulator uses the value ${SecretString} instead.`);
  }

  /** Creates an SSM parameter with the same name. Its value is a text without a meaning. */
  parameter(arn: string): void {
    const { cloud, note, atEnd } = this.#context;
    if (cloud.parameters.find(arn) !== null) return;
    cloud.parameters.put({ Name: arn, Value: 'rehearsal', Type: 'SecureString', Overwrite: false });
    atEnd(() => cloud.parameters.delete(arn));
    const name = arn.split(':parameter')[1] ?? arn;
    note(null, `The SSM parameter ${name} is not in the stack. The emulator uses the value rehearsal instead.`);
  }

  /** Lets callers assume a role whose policies the emulator does not know. */
  role(arn: string): void {
    const { cloud, note, atEnd } = this.#context;
    if (cloud.iam.role(arn) !== null) return;
    cloud.iam.outsideRoles.add(arn);
    atEnd(() => cloud.iam.outsideRoles.delete(arn));
    note(
      null,
      `The role ${arn} is not in the stack. The emulator checks neither its trust policy nor its permissions.`,
    );
  }
}

/** Returns false when the answer is that a resource does not exist. */
const exists = (answer: Promise<unknown>): Promise<boolean> =>
  answer.then(
    () => true,
    (error) => {
      if (/NotFound/.test(error.name)) return false;
      throw error;
    },
  );
