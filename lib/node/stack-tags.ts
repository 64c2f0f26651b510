/**
 * Copies the tags of a stack to its nodes. CloudFormation applies them only to the resources that it creates itself, and
 * agents launch the nodes. A tag is left out if it could break an app that deploys without it.
 */
import { Aspects, type aws_ec2 as ec2, RemoveTag, Stack, Tag, TagManager, Token } from 'aws-cdk-lib';
import { REQUEST_TAGS } from '../names.ts';
import type { Finding } from '../validation/finding.ts';

export interface NodeTag {
  readonly Key: string;
  readonly Value: string;
}

/** With more tags, a node serves, but may have no room for all tags that report its problems. */
export const ROOMY_TAGS = 30;

/** EC2 launches no instance that has tags in its metadata, and a tag with another key, such as `Cost Center`. */
export const isPlainKey = (key: string): boolean => /^[\w+=,.@:-]+$/.test(key) && !['.', '..', '_index'].includes(key);

/** Returns the tags of the launch template, followed by those of its stack. */
export function nodeTags(template: ec2.LaunchTemplate): readonly NodeTag[] {
  const copied = judgeStackTags(template).filter(({ obstacle }) => obstacle === null);
  return [...ownTags(template), ...copied.map(({ Key, Value }) => ({ Key, Value }))];
}

export function* stackTagProblems(template: ec2.LaunchTemplate): Generator<Finding> {
  const judged = judgeStackTags(template);
  const obstacles = [...new Set(judged.flatMap(({ obstacle }) => obstacle ?? []))];
  const sentences = obstacles.map((obstacle) => {
    const keys = judged.filter((tag) => tag.obstacle === obstacle).map(({ Key }) => JSON.stringify(Key));
    return `The nodes and their volumes do not get these tags of the stack: ${keys.join(', ')}. ${obstacle}`;
  });
  if (sentences.length > 0) yield ['synkti:stackTags', sentences.join(' ')];
}

const ownTags = (template: ec2.LaunchTemplate): readonly NodeTag[] => TagManager.of(template)?.renderTags() ?? [];

const ADD = 'Tags.of(cluster).add(key, value)';

/** Returns the tags of the stack that the app has not decided on for the nodes, each with the reason not to copy it. */
function judgeStackTags(template: ec2.LaunchTemplate): readonly (NodeTag & { readonly obstacle: string | null })[] {
  const own = ownTags(template);
  // `Tags.of` can also tag the stack. If such a tag has not reached the template, the app has excluded or removed it.
  const aspects = template.node.scopes.flatMap((scope) => Aspects.of(scope).all);
  const decided = aspects.flatMap((aspect) => (aspect instanceof Tag || aspect instanceof RemoveTag ? aspect.key : []));
  const hasMetadataTags = own.every(({ Key }) => isPlainKey(Key));
  function obstacleOf(key: string, value: string): string | null {
    if (/^(aws|synkti):/i.test(key) || REQUEST_TAGS.includes(key)) return 'Their keys are reserved for AWS or Synkti.';
    if (Token.isUnresolved(key) || Token.isUnresolved(value))
      return `They are unknown at synth. To add one, use ${ADD}.`;
    if (own.some(({ Key }) => Key.toLowerCase() === key.toLowerCase()))
      return 'The nodes have the same keys in another case.';
    if (hasMetadataTags && !isPlainKey(key))
      return `With such a key, programs could no longer read any tag from the instance metadata. If yours do not, use ${ADD}.`;
    return null;
  }
  const judged = Object.entries(tagsOfStack(Stack.of(template)))
    .filter(([key]) => !decided.includes(key) && !own.some(({ Key }) => Key === key))
    .map(([Key, Value]) => ({ Key, Value, obstacle: obstacleOf(Key, Value) }));
  const added = own.filter(({ Key }) => !REQUEST_TAGS.includes(Key));
  if (added.length + judged.filter(({ obstacle }) => obstacle === null).length <= ROOMY_TAGS) return judged;
  const tooMany = `A node has room for ${ROOMY_TAGS} tags. Add those that it needs with ${ADD}.`;
  return judged.map((tag) => ({ ...tag, obstacle: tag.obstacle ?? tooMany }));
}

/** CloudFormation passes the tags of a stack on to its nested stacks. */
const tagsOfStack = ({ nestedStackParent: parent, tags }: Stack): Record<string, string> => ({
  ...(parent && tagsOfStack(parent)),
  ...tags.tagValues(),
});
