/**
 * The part of metric math that alarms mostly use: arithmetic, comparisons, AND, OR, IF, and FILL with a number. As on
 * AWS, an operator treats a missing value as 0 if its other operand has one, and a division by zero gives no value.
 *
 * @see https://docs.aws.amazon.com/AmazonCloudWatch/latest/monitoring/using-metric-math.html
 */
import { failure, type Result, success } from '@synkti/core/result';

/** Computes the value of one period from the values of other queries. Null is a missing value. */
export type Formula = (read: (id: string) => number | null) => number | null;

export interface Expression {
  readonly formula: Formula;
  /** The queries that the expression refers to. An expression without any is a constant. */
  readonly ids: readonly string[];
}

type Operators = Readonly<Record<string, (a: number, b: number) => number | boolean>>;

/** The operators that bind most loosely come first. */
const PRECEDENCE: readonly Operators[] = [
  { OR: (a, b) => a !== 0 || b !== 0, '||': (a, b) => a !== 0 || b !== 0 },
  { AND: (a, b) => a !== 0 && b !== 0, '&&': (a, b) => a !== 0 && b !== 0 },
  {
    '==': (a, b) => a === b,
    '!=': (a, b) => a !== b,
    '<=': (a, b) => a <= b,
    '>=': (a, b) => a >= b,
    '<': (a, b) => a < b,
    '>': (a, b) => a > b,
  },
  { '+': (a, b) => a + b, '-': (a, b) => a - b },
  { '*': (a, b) => a * b, '/': (a, b) => a / b },
];

const TOKEN = /\d+(?:\.\d+)?|\w+|[=!<>]=|&&|\|\||\S/g;
/** The limit of AWS. It also limits the depth of the recursion. */
const MAX_LENGTH = 2_048;

/** The error is the first part of the text that the emulator does not understand. */
export function parseExpression(text: string): Result<Expression, string> {
  if (text.length > MAX_LENGTH) return failure(`more than ${MAX_LENGTH} characters`);
  const tokens = [...(text.match(TOKEN) ?? [])];
  try {
    const expression = parseOperators(tokens, 0);
    return tokens[0] === undefined ? success(expression) : failure(tokens[0]);
  } catch (error) {
    if (error instanceof SyntaxError) return failure(error.message);
    throw error;
  }
}

function parseOperators(tokens: string[], level: number): Expression {
  const operators = PRECEDENCE[level];
  if (operators === undefined) return parseOperand(tokens);
  let left = parseOperators(tokens, level + 1);
  for (;;) {
    const operator = Object.entries(operators).find(([name]) => name === tokens[0])?.[1];
    if (operator === undefined) return left;
    tokens.shift();
    left = combine(left, operator, parseOperators(tokens, level + 1));
  }
}

function combine(left: Expression, operator: Operators[string], right: Expression): Expression {
  const ids = [...left.ids, ...right.ids];
  const formula: Formula = (read) => {
    const [a, b] = [left.formula(read), right.formula(read)];
    // A constant creates no data point where the metrics have none.
    const hasData = (a !== null && left.ids.length > 0) || (b !== null && right.ids.length > 0);
    const value = Number(operator(a ?? 0, b ?? 0));
    return (hasData || ids.length === 0) && Number.isFinite(value) ? value : null;
  };
  return { formula, ids };
}

const constant = (value: number): Expression => ({ formula: () => value, ids: [] });

function parseOperand(tokens: string[]): Expression {
  const token = tokens.shift() ?? 'its end';
  if (/^\d+(\.\d+)?$/.test(token)) return constant(Number(token));
  if (/^[a-z]\w*$/.test(token)) return { formula: (read) => read(token), ids: [token] };
  if (token === '-') return combine(constant(0), (a, b) => a - b, parseOperand(tokens));
  if (token !== '(' && ((token !== 'IF' && token !== 'FILL') || tokens.shift() !== '(')) throw new SyntaxError(token);
  const operands = parseList(tokens);
  const [first, second, third] = operands;
  const ids = operands.flatMap((operand) => operand.ids);
  if (token === '(' && second === undefined) return first;
  if (token === 'FILL' && second !== undefined && third === undefined) {
    return { formula: (read) => first.formula(read) ?? second.formula(read), ids };
  }
  if (token !== 'IF' || second === undefined || operands.length > 3) throw new SyntaxError(token);
  const formula: Formula = (read) => {
    const condition = first.formula(read);
    if (condition === null) return null;
    return condition === 0 ? (third?.formula(read) ?? null) : (second.formula(read) ?? 0);
  };
  return { formula, ids };
}

/** Reads operands up to the closing parenthesis. */
function parseList(tokens: string[]): readonly [Expression, ...Expression[]] {
  const first = parseOperators(tokens, 0);
  const next = tokens.shift() ?? 'its end';
  if (next === ',') return [first, ...parseList(tokens)];
  if (next !== ')') throw new SyntaxError(next);
  return [first];
}
