import { CreateTagsCommand, DeleteTagsCommand, DescribeTagsCommand } from '@aws-sdk/client-ec2';
import { action, required } from '../wire/action.ts';
import { missingParameter } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { page, visibleInstances } from './model/describe.ts';
import { allTags, createTags, deleteTags, tagsIn } from './model/tags.ts';

export function tagActions({ model, context, changed }: Ec2Host): [string, QueryAction][] {
  return [
    action(CreateTagsCommand, ({ Resources: ids = [], Tags }) => {
      const tags = tagsIn(Tags);
      if (ids.length === 0) throw missingParameter('ResourceId');
      if (Object.keys(tags).length === 0) throw missingParameter('Tag');
      return () => {
        createTags(model, ids, tags, context());
        changed();
        return {};
      };
    }),
    action(DeleteTagsCommand, ({ Resources: ids = [], Tags = [] }) => {
      if (ids.length === 0) throw missingParameter('ResourceId');
      const tags = Tags.map((tag) => ({ key: required(tag, 'Key'), value: tag.Value ?? null }));
      return () => {
        deleteTags(model, ids, tags, context());
        changed();
        return {};
      };
    }),
    action(DescribeTagsCommand, (input) => {
      // Tags of instances lag like Describe calls.
      const rows = allTags(model, visibleInstances(model, context()));
      const { items, NextToken } = page(rows, input, {
        fields: {
          key: ({ Key }) => [Key],
          value: ({ Value }) => [Value],
          'resource-id': ({ ResourceId }) => [ResourceId],
          'resource-type': ({ ResourceType }) => [ResourceType],
        },
      });
      return { Tags: items, NextToken };
    }),
  ];
}
