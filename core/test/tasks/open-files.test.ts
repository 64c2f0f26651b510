import { expect, it } from 'vitest';
import { isLog, isTable } from '../../tasks/open-files.ts';

it('takes a table for a log only by its last word, or by its folder', () => {
  const logs = ['log_train.txt', 'train_log.csv', 'log.jsonl', 'logs/progress.csv', 'a_b/run.log', 'x.log.gz'];
  const tables = ['log_returns.csv', 'out/log_returns.csv.gz', 'log-odds.npy', 'catalog.csv'];
  expect([...logs, ...tables].filter(isLog)).toEqual(logs);
  expect([...logs, ...tables, 'out.txt'].filter(isTable)).toEqual(tables);
});
