/**
 * Decides what may leave a user's account in an archive. Pure.
 *
 * Free text cannot be filtered, because it can quote a command, a variable, or a program's output. So a text is included only
 * if its field is listed here, and a new field stays out until someone adds it. Numbers, true, false, and null are included
 * unless they are inside a field that is not listed.
 */
import { DRAIN_STEPS } from '../../../core/drain/steps.js';
import { isObject, jsonIn } from '../../../core/text/json.js';

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** These fields hold IDs, times, names of resources, or Synkti's own keywords, or lists and objects of such fields. */
const NAMES = words(`
  cluster clusterUid region bucket zone zones subnetId subnets pool pools instanceType instanceTypes imageId architecture
  id instance instanceId node nodes member holder replacement launchedBy by writtenBy lifecycle capacityType endReason
  slotLaunch slotLabel slot slots phase condition state status level kind type cause event action actions step stage starts
  time timestamp service version revision code error failures filled ended refusal claim launched drain steps outcome signal
  ${DRAIN_STEPS.join(' ')} task workload workloads name image issues health
  targetGroup targetGroupArn targetGroupArns launch templateId templateDigest rootVolume scaling targets metric policy
  rebalance gossip preset deployment proven previous trial verdict judged launchDenied disruption waitsFor
  LogicalResourceId ResourceType ResourceStatus Timestamp`);

/** A listed field that holds anything else, such as a sentence, is left out too. */
const NAME = /^[\w.:/@+=-]{0,200}$/;

/** In the log lines with these codes, the fields hold AWS's own error message, or a sentence without input of users. */
const SENTENCES: readonly (readonly [code: RegExp, fields: ReadonlySet<string>])[] = [
  [/^(provisioning-\w+|(de)?register-failed)$/, words('message')],
  [/^(acted|not-needed|node-requested)$/, words('why message')],
  [/^(reconciled|started|slots-filled|cluster-unreadable|events-unpublished)$/, words('message')],
  [/^invariant-broken$/, words('statement')],
];

/** Returns the listed parts of a JSON value. @param sentences the fields that may hold any text */
export function safeFields(value: unknown, sentences: ReadonlySet<string> = new Set()): unknown {
  if (typeof value === 'string') return NAME.test(value) ? value : undefined;
  if (Array.isArray(value)) return value.map((one) => safeFields(one, sentences));
  if (!isObject(value)) return value;
  const entries = Object.entries(value).flatMap(([key, one]) => {
    const isScalar = one === null || typeof one === 'number' || typeof one === 'boolean';
    if (isScalar || (sentences.has(key) && typeof one === 'string')) return [[key, one]];
    return NAMES.has(key) ? [[key, safeFields(one, sentences)]] : [];
  });
  return Object.fromEntries(entries);
}

/** A slot record repeats EC2's message about the last refused launch. */
export const SLOT_SENTENCES = words('message');

/** Returns the listed parts of a line that an agent or a function has logged, or undefined for any other line. */
export function safeLogLine(line: string): unknown {
  const entry = jsonIn(line);
  if (!isObject(entry) || typeof entry.level !== 'string') return undefined;
  // The functions write the code as their message.
  const code = entry.code ?? entry.message;
  if (typeof code !== 'string' || !/^[a-z-]+$/.test(code)) return undefined;
  return safeFields({ ...entry, code }, SENTENCES.find(([pattern]) => pattern.test(code))?.[1]);
}

/**
 * CloudFormation's reason for a failure can repeat a property, such as the variables of a function or the spec, and the
 * reason of `Custom::SynktiProof` has the last lines of a workload. These types have no such properties.
 */
export const hasSafeReason = (resourceType: string): boolean =>
  /^AWS::(IAM|Logs|SQS|S3|CloudWatch)::|^AWS::EC2::(VPC|Subnet|SecurityGroup|Route|Internet|Nat|EIP)/.test(
    resourceType,
  ) ||
  /^AWS::ElasticLoadBalancingV2::(LoadBalancer|TargetGroup)$|^AWS::Lambda::(Permission|EventSourceMapping)$/.test(
    resourceType,
  ) ||
  resourceType === 'Custom::SynktiSlots';

/** Hides account IDs, credentials in URLs, and email addresses, which are often the names of sessions. */
export const masked = (text: string): string =>
  text
    .replace(/(?<![\d.])\d{12}(?!\d)|(?<=[a-z]\.)\d{12}(?!\d)/g, 'ACCOUNT')
    .replace(/(:\/\/)[^\s/"]+@/g, '$1***@')
    .replace(/(\b[a-z][a-z+]{1,20}:\/\/[^\s?"']{1,2000})\?[^\s"']+/g, '$1?***')
    .replace(/[\w.+-]{1,64}@[\w-]+(?:\.[\w-]+)*\.[a-z]{2,}\b/gi, 'EMAIL')
    .replace(/(Encoded authorization failure message:) [\w-]+/g, '$1 ***');
