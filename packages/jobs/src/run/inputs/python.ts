/** Reads the literals of Python code with a parser. It follows no data, because the task itself observes the rest. */
import { parser } from '@lezer/python';

type Node = ReturnType<typeof parser.parse>['topNode'];

export interface Literal {
  /** The text, joined with the other parts of its path, and with `*` for each computed part. */
  readonly text: string;
  /** What the call or the statement around it does. A `key` selects an entry of a table, or is compared. */
  readonly use: 'read' | 'write' | 'key' | 'other' | 'reads variable' | 'sets variable';
  /** True if it is meant for people, as an error, a line of a log, or a help text is. */
  readonly isMessage?: boolean;
}

const JOINS = /(^|\.)(join|joinpath|\w*Path|str|expanduser|abspath)$/;
const READS = /(^|\.)([ir]?glob|listdir|scandir|iterdir|walk|(im)?read(_\w+)?|load(txt|mat)?|genfromtxt|connect)$/;
const WRITES = /(^|\.)(print|m(k|ake)dirs?|(im)?(save|write)\w*|to_\w+|rmtree|remove|unlink)$/;

const MESSAGES =
  /(Error|Exception|\b(exit|print|write|debug|info|warn(ing)?|error|exception|log|add_argument|option|ArgumentParser))$/;

/** Returns how many folders an expression such as `Path(__file__).parent.parent` goes up from the file's own folder. */
function levelsUp(expression: string): number {
  const steps = [...expression.matchAll(/\bparents\[(\d)\]|\b(?:parent|dirname)\b/g)];
  return expression.includes('__file__') ? steps.reduce((sum, [, index]) => sum + Number(index ?? 0) + 1, -1) : 0;
}

function childrenOf(node: Node | null): Node[] {
  const all: Node[] = [];
  for (let one = node?.firstChild; one; one = one.nextSibling) if (/^[A-Z]/.test(one.name)) all.push(one);
  return all;
}

/** @param above returns the path of a folder that lies so many levels above that of the file, if it is outside the project */
export function literalsInPython(
  code: string,
  above: (levels: number) => string | undefined = () => undefined,
): Literal[] {
  const textOf = (node: Node | null | undefined): string => (node ? code.slice(node.from, node.to) : '');
  const isJoin = (node: Node): boolean =>
    node.name === 'CallExpression'
      ? JOINS.test(textOf(node.firstChild))
      : /^(ContinuedString|ParenthesizedExpression)$/.test(node.name) ||
        /^[/+]$/.test(textOf(node.getChild('ArithOp')));

  function pathOf(node: Node): string {
    const inner = textOf(node).replace(/^\w*("""|'''|"|')(.*)\1$/s, '$2');
    if (node.name === 'String') return inner.replace(/\{\w*\}|%\d*[sd]/g, '*');
    if (node.name === 'FormatString') return inner.replace(/\{[^}]*\}/g, '*');
    if (!isJoin(node)) return /\bhome\(\)$/.test(inner) ? '~' : (above(levelsUp(inner)) ?? '*');
    const parts = childrenOf(node.getChild('ArgList') ?? node).filter(({ name }) => name !== 'ArithOp');
    return parts
      .map(pathOf)
      .join(node.name === 'ContinuedString' || textOf(node.getChild('ArithOp')) === '+' ? '' : '/');
  }

  function useOf(node: Node, parent: Node): Literal['use'] {
    if (parent.name === 'Subscript') {
      if (!/\benviron$/.test(textOf(parent.prevSibling))) return 'key';
      return parent.parent?.nextSibling?.name === 'AssignOp' ? 'sets variable' : 'reads variable';
    }
    if (parent.name === 'BinaryExpression' && /\bin [\w.]*environ$/.test(textOf(parent))) return 'reads variable';
    if (parent.getChild('CompareOp') || (parent.name === 'DictionaryExpression' && node.nextSibling?.name === ':'))
      return 'key';
    const isMethod = parent.name === 'MemberExpression';
    if (!isMethod && parent.name !== 'ArgList') return 'other';
    const callee = textOf(isMethod ? parent.lastChild : parent.prevSibling);
    const isFirst = isMethod || node.prevSibling?.name === '(';
    if (isFirst && /\b(getenv|environ\.(get|setdefault))$/.test(callee)) return 'reads variable';
    if (isFirst && /\.(get|pop|setdefault)$/.test(callee)) return 'key';
    if (WRITES.test(callee)) return 'write';
    if (!/(^|\.)open$/.test(callee)) return isFirst && READS.test(callee) ? 'read' : 'other';
    const modes = childrenOf(isMethod ? parent.nextSibling : parent)
      .slice(isMethod ? 0 : 1)
      .map(textOf);
    if (modes.some((mode) => /^["'][wax]/.test(mode))) return 'write';
    return isFirst && (modes[0] === undefined || /^["']r|^encoding$/.test(modes[0])) ? 'read' : 'other';
  }

  const found = new Map<number, Literal>();
  parser.parse(code).iterate({
    enter({ name, node: string }) {
      if (name !== 'String' && name !== 'FormatString') return;
      let node = string;
      for (let outer = node.parent; outer; outer = outer.parent) {
        if (isJoin(outer)) node = outer;
        else if (outer.name !== 'ArgList') break;
      }
      const { parent } = node;
      if (!parent || parent.name === 'ExpressionStatement') return;
      const isMessage =
        parent.name === 'AssertStatement' || (parent.name === 'ArgList' && MESSAGES.test(textOf(parent.prevSibling)));
      found.set(node.from, { text: pathOf(node), use: useOf(node, parent), isMessage });
    },
  });
  return [...found.values()];
}
