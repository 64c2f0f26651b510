/** Reads the queries that the page sends. */
import type { Result } from '@synkti/core/result';
import { orNull, read } from '@synkti/core/spec/field';
import { fencingToken, taskId } from '@synkti/core/tasks/queue/fields';
import {
  COLUMNS,
  type DetailsQuery,
  MAX_ROWS,
  MAX_SEARCH,
  MAX_UNFOLDED,
  TASK_STATES,
  type TableQuery,
} from '../task-cards.ts';

export const parseTableQuery = (json: string): Result<TableQuery> =>
  read('query', json, (query) =>
    query.fields({
      sort: orNull((sort) =>
        sort.fields({
          column: (field) => field.oneOf(...COLUMNS, 'result'),
          field: (field) => field.text(/^.{0,200}$/s, 'the name of a field'),
          isDescending: (field) => field.boolean(false),
        }),
      ),
      state: orNull((field) => field.oneOf(...TASK_STATES)),
      search: (field) => field.text(/^.*$/s, 'text').slice(0, MAX_SEARCH),
      rows: (field) => field.integer(1, MAX_ROWS),
      unfolded: (field) =>
        field
          .list(0, MAX_UNFOLDED)
          .map((array) => array.fields({ id: taskId, rows: (rows) => rows.integer(0, MAX_ROWS) })),
    }),
  );

export const parseDetailsQuery = (json: string): Result<DetailsQuery> =>
  read('query', json, (query) => query.fields({ id: taskId, execution: orNull(fencingToken) }));
