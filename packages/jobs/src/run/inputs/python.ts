/** Reads the literals of Python code with a parser. It follows no data, because the task itself observes the rest. */
import { parser } from '@lezer/python';

type Node = ReturnType<typeof parser.parse>['topNode'];

export interface Literal {
  /** The text, joined with the other parts of its path, and with `*` for each computed part. */
  readonly text: string;
  /** What the call or the statement around it does. A `key` selects an entry of a table, or is compared. */
  readonly use: 'read' | 'write' | 'key' | 'other' | 'reads variable' | 'sets variable' | 'hands a path';
  /** True if it is meant for people, as an error, a line of a log, or a help text is. */
  readonly isMessage?: boolean;
  /** True if it goes into a call of a library, whose native code could go on without the file. */
  readonly isHanded?: boolean;
}

/** The task observes the project and the standard library. A `strict` library opens files through Python, or fails without them. */
export type Library = 'observed' | 'strict' | 'native';

const JOINS = /(^|\.)(join|joinpath|\w*Path|str|expanduser|abspath)$/;
const READS = /(^|\.)([ir]?glob|listdir|scandir|iterdir|walk|(im)?read(_\w+)?|load(txt|mat)?|genfromtxt|connect)$/;
const WRITES = /(^|\.)(print|m(k|ake)dirs?|(im)?(save|write)\w*|\w*(Writer|Logger)|to_\w+|rmtree|remove|unlink)$/;

const MESSAGES =
  /(Error|Exception|\b(exit|print|write|debug|info|warn(ing)?|error|exception|log|add_argument|[oO]ption|ArgumentParser))$/;

/** Methods of strings, lists, and tables. */
const BUILT_IN = /^self\.\w+$|\.(get|append|insert|setdefault|format|replace|split|(starts|ends)with)$/;
/** Matches a call, from its name to its first argument, that seems to get a computed path. */
const GETS_PATH =
  /^[^(]*(read|open|load|file|glob|capture|connect|exists)\w*\(\s*[^\s"')]|^[^,"']*\([^,"']*(path|dir|file|argv)/i;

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

/**
 * @param above returns the path of a folder that lies so many levels above that of the file, if it is outside the project
 * @param libraries the origin of each imported name
 */
export function literalsInPython(
  code: string,
  above: (levels: number) => string | undefined,
  libraries: ReadonlyMap<string, Library>,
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

  const libraryOf = (callee: string): Library | undefined => libraries.get(/^(\w+)[\w.]*$/.exec(callee)?.[1] ?? '');
  const hasLibraries = [...libraries.values()].some((one) => one !== 'observed');

  /** A plain word, which is often a label, counts only as the first argument of a native library. */
  function isHanded(node: Node, text: string): boolean {
    const list = node.parent?.name === 'ArrayExpression' ? node.parent.parent : node.parent;
    if (list?.name !== 'ArgList') return false;
    const callee = textOf(list.prevSibling);
    const library = libraryOf(callee);
    if (!/\w[./]/.test(text))
      return library === 'native' && /^\((\w*(root|path|dir|file)\w*=)?$/.test(code.slice(list.from, node.from));
    // The object of a method can come from any library.
    return library === undefined
      ? hasLibraries && callee.includes('.') && !BUILT_IN.test(callee)
      : library !== 'observed';
  }

  const found = new Map<number, Literal & { readonly variable?: string }>();
  const handedNames = new Set<string>();
  parser.parse(code).iterate({
    enter({ name, node: string }) {
      const callee = name === 'ArgList' ? textOf(string.prevSibling) : '';
      if (libraryOf(callee) === 'native' && !WRITES.test(callee)) {
        for (const one of textOf(string).match(/\w+/g) ?? []) handedNames.add(one);
        if (GETS_PATH.test(textOf(string.parent))) found.set(-1, { text: '', use: 'hands a path' });
      }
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
      const [text, variable] = [pathOf(node), parent.name === 'AssignStatement' ? textOf(parent.firstChild) : ''];
      found.set(node.from, {
        text,
        use: useOf(node, parent),
        isMessage,
        isHanded: !isMessage && isHanded(node, text),
        variable,
      });
    },
  });
  return [...found.values()].map((one) => (handedNames.has(one.variable ?? '') ? { ...one, isHanded: true } : one));
}
