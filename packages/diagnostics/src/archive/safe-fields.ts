/**
 * Decides what may leave a user's account in an archive. Pure.
 *
 * Free text cannot be filtered, because it can quote a command, a variable, or a program's output. So a text is included only
 * if its field is listed here, and a new field stays out until someone adds it. Numbers, true, false, and null are included
 * unless they are inside a field that is not listed.
 */
import { DRAIN_STEPS } from '@synkti/core/drain/steps';
import { bootReportIn, withAgentProblem, withoutBootCommand } from '@synkti/core/text/boot-report';
import { isObject, jsonIn } from '@synkti/core/text/json';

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

/** These fields explain a failure, but can quote a user. Only the phrases below are taken from their first line. */
const EXPLANATIONS = words('why reason problem message error text check description ResourceStatusReason');

/** Each phrase has only fixed words and small numbers. */
const PHRASES = new RegExp(
  [
    '[Tt]he setup|exited with (code )?\\d{1,3}|exited \\d{1,3} times in a row|SIG(KILL|TERM|SEGV|ABRT|BUS|ILL)|out of memory',
    'status \\d{3}|E(CONNREFUSED|CONNRESET|TIMEDOUT|NOTFOUND|NOENT|NOSPC|ACCES)|timed out|not found',
    'has not become healthy|has not registered|ended during the boot|This node cannot boot|The agent (cannot start|failed)',
    'Target\\.(ResponseCodeMismatch|Timeout|FailedHealthChecks|NotInUse)|machine\\.bootCommands|failover\\.bootTimeout',
    'AlreadyExists|already exists|AccessDenied|LimitExceeded|InvalidRequest|NotFound|NotStabilized|Throttling|[Cc]ancelled',
  ].join('|'),
  'g',
);

const withheld = (text: string): string =>
  ['[withheld]', ...new Set(text.split('\n')[0]?.match(PHRASES))].join(' ... ');

/** Returns the listed parts of a JSON value. @param sentences the fields that may hold any text */
export function safeFields(value: unknown, sentences: ReadonlySet<string> = new Set()): unknown {
  if (typeof value === 'string') return NAME.test(value) ? value : undefined;
  if (Array.isArray(value)) return value.map((one) => safeFields(one, sentences));
  if (!isObject(value)) return value;
  const entries = Object.entries(value).flatMap(([key, one]) => {
    const isScalar = one === null || typeof one === 'number' || typeof one === 'boolean';
    if (isScalar) return [[key, one]];
    if (sentences.has(key) && typeof one === 'string') return [[key, withAgentProblem(one, withheld)]];
    const safe = NAMES.has(key) ? safeFields(one, sentences) : undefined;
    if (safe !== undefined) return [[key, safe]];
    return EXPLANATIONS.has(key) && typeof one === 'string' ? [[key, withheld(one)]] : [];
  });
  return Object.fromEntries(entries);
}

/** Returns the line in which a console says why its node cannot start, without the message of an agent's error. */
export function safeConsoleLine(output: string): string {
  const report = withoutBootCommand(bootReportIn(output) ?? '');
  // After a crash, systemd repeats the agent's last log line, which gets the rules of all such lines.
  return `${withAgentProblem(report, (problem) => JSON.stringify(safeLogLine(problem)) ?? withheld(problem))}\n`;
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

/** Hides account IDs, credentials in URLs, email addresses, and the names of users and of all sessions but an instance's. */
export const masked = (text: string): string =>
  text
    .replace(/(?<![\d.])\d{12}(?!\d)|(?<=[a-z]\.)\d{12}(?!\d)/g, 'ACCOUNT')
    .replace(/(:(?:user|federated-user|mfa)\/)[^\s"']*[\w+=@-]/g, '$1NAME')
    .replace(/(\bassumed-role\/[\w+=,.@-]+\/)(?!(?:synkti-)?i-[\da-f]+(?![\w@]))[\w+=,.@-]*[\w+=@-]/g, '$1NAME')
    .replace(/(:\/\/)[^\s/"]+@/g, '$1***@')
    .replace(/(\b[a-z][a-z+]{1,20}:\/\/[^\s?"']{1,2000})\?[^\s"']+/g, '$1?***')
    .replace(/[\w.+-]{1,64}@[\w-]+(?:\.[\w-]+)*\.[a-z]{2,}\b/gi, 'EMAIL')
    .replace(/(Encoded authorization failure message:) [\w-]+/g, '$1 ***');
