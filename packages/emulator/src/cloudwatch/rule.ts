/**
 * The rule of a composite alarm: the states of other alarms, TRUE, and FALSE, combined with NOT, AND, and OR.
 *
 * @see https://docs.aws.amazon.com/AmazonCloudWatch/latest/APIReference/API_PutCompositeAlarm.html
 */
import { failure, type Result, success } from '@synkti/core/result';
import type { AlarmState } from './evaluation.ts';

/** @param stateOf returns undefined for an alarm that does not exist */
export type Rule = (stateOf: (name: string) => AlarmState | undefined) => boolean;

const TOKEN = /(?:ALARM|OK|INSUFFICIENT_DATA)\s*\(\s*(?:"[^"]*"|'[^']*'|[^\s()]+)\s*\)|\w+|\S/g;
const STATE = /^(\w+)\s*\(\s*["']?(?:arn:[^"']*?:alarm:)?(.*?)["']?\s*\)$/s;
/** The limit of AWS is 500 elements. It also limits the depth of the recursion. */
const MAX_TOKENS = 1_000;

/** The error is the first part of the text that the emulator does not understand. */
export function parseRule(text: string): Result<Rule, string> {
  const tokens = [...(text.match(TOKEN) ?? [])];
  if (tokens.length > MAX_TOKENS) return failure(`more than ${MAX_TOKENS} elements`);
  try {
    const rule = parseList(tokens, 'OR');
    return tokens[0] === undefined ? success(rule) : failure(tokens[0]);
  } catch (error) {
    if (error instanceof SyntaxError) return failure(error.message);
    throw error;
  }
}

function parseList(tokens: string[], operator: 'OR' | 'AND'): Rule {
  const operands: Rule[] = [];
  do operands.push(operator === 'OR' ? parseList(tokens, 'AND') : parseOperand(tokens));
  while (tokens[0] === operator && tokens.shift());
  return (stateOf) => operands[operator === 'OR' ? 'some' : 'every']((operand) => operand(stateOf));
}

function parseOperand(tokens: string[]): Rule {
  const token = tokens.shift() ?? 'its end';
  const [, state, name] = STATE.exec(token) ?? [];
  if (name !== undefined) return (stateOf) => stateOf(name) === state;
  if (token === 'TRUE' || token === 'FALSE') return () => token === 'TRUE';
  if (token === 'NOT') {
    const operand = parseOperand(tokens);
    return (stateOf) => !operand(stateOf);
  }
  if (token !== '(') throw new SyntaxError(token);
  const inner = parseList(tokens, 'OR');
  const end = tokens.shift() ?? 'its end';
  if (end !== ')') throw new SyntaxError(end);
  return inner;
}
