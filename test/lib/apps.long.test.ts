import { Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { APPS } from './apps.ts';
import { newApp } from './synth.ts';

/** Returns the circular dependency in the error of `Template`, without properties. Null if there is none. */
function circleIn(stack: Stack): string | null {
  try {
    Template.fromStack(stack);
    return null;
  } catch (error) {
    return String(error).split('\n')[0] ?? '';
  }
}

describe('has no circular dependency in the app: ', () => {
  it.each(Object.entries(APPS))('%s', (_name, make) => {
    const app = newApp();
    make(app);
    const stacks = app.node.findAll().filter(Stack.isStack) as Stack[];
    expect(stacks.map(circleIn).filter((circle) => circle !== null)).toEqual([]);
  });
});
