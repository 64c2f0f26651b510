import { AwsError, invalidValue, unsupportedParameter } from './error.ts';

interface Node {
  value: string | null;
  read: boolean;
  readonly children: Map<string, Node>;
}

/** More parameters than any real request has. */
const MAX_PAIRS = 100_000;
const MAX_DEPTH = 12;

/**
 * Parameters of the query protocols (`A.1.B=value`). Each read marks a parameter. {@link refuseUnread} then rejects the
 * others, because ignoring them could change the meaning of a request.
 */
export class Params {
  readonly #node: Node;
  readonly #path: string;

  private constructor(node: Node, path: string) {
    this.#node = node;
    this.#path = path;
  }

  static parse(pairs: URLSearchParams): Params {
    const root = newNode();
    let count = 0;
    for (const [key, value] of pairs) {
      if (++count > MAX_PAIRS) throw new AwsError('MalformedQueryString', `More than ${MAX_PAIRS} parameters`);
      const parts = key.split('.');
      if (parts.length > MAX_DEPTH)
        throw new AwsError('MalformedQueryString', `'${key.slice(0, 100)}' is nested too deeply`);
      let node = root;
      for (const part of parts) {
        let child = node.children.get(part);
        if (child === undefined) {
          child = newNode();
          node.children.set(part, child);
        }
        node = child;
      }
      node.value = value;
    }
    return new Params(root, '');
  }

  #child(name: string): Node | undefined {
    return this.#node.children.get(name);
  }

  /** Returns the full name of a parameter, for messages. */
  name(name: string): string {
    return this.#path === '' ? name : `${this.#path}.${name}`;
  }

  string(name: string): string | undefined {
    const child = this.#child(name);
    if (child === undefined || child.value === null) return undefined;
    child.read = true;
    return child.value;
  }

  number(name: string): number | undefined {
    const text = this.string(name);
    if (text === undefined) return undefined;
    const value = Number(text);
    if (text.trim() === '' || !Number.isFinite(value)) throw invalidValue(this.name(name), text, 'Expected a number.');
    return value;
  }

  boolean(name: string): boolean | undefined {
    const text = this.string(name)?.toLowerCase();
    if (text === undefined) return undefined;
    if (text !== 'true' && text !== 'false') throw invalidValue(this.name(name), text, 'Expected true or false.');
    return text === 'true';
  }

  /** Reads an ISO 8601 time, in ms since 1970. */
  time(name: string): number | undefined {
    const text = this.string(name);
    if (text === undefined) return undefined;
    const value = Date.parse(text);
    if (Number.isNaN(value)) throw invalidValue(this.name(name), text, 'Expected an ISO 8601 time.');
    return value;
  }

  has(name: string): boolean {
    return this.#node.children.has(name);
  }

  /** Returns a structure; empty when absent. */
  struct(name: string): Params {
    return new Params(this.#child(name) ?? newNode(), this.name(name));
  }

  /** Reads `Name.1`, `Name.2` (ec2Query) or `Name.member.1` (awsQuery), sorted by number. */
  strings(name: string): string[] {
    return this.structs(name).map((member) => member.#own());
  }

  #own(): string {
    this.#node.read = true;
    return this.#node.value ?? '';
  }

  /** Returns the elements of a list of structures. */
  structs(name: string): Params[] {
    let list = this.#child(name);
    let path = this.name(name);
    if (list === undefined) return [];
    const member = list.children.get('member');
    if (member !== undefined) {
      list = member;
      path += '.member';
    } else if (list.children.size === 0 && list.value === '') {
      list.read = true; // An empty list in awsQuery: `Name=`.
    }
    return [...list.children]
      .filter(([index]) => /^\d{1,9}$/.test(index))
      .sort(([a], [b]) => Number(a) - Number(b))
      .map(([index, node]) => new Params(node, `${path}.${index}`));
  }

  /** @throws AwsError `NotSupportedByEmulator` with the name of the first unread parameter. */
  refuseUnread(): void {
    const walk = (node: Node, path: string): void => {
      if (node.value !== null && !node.read) throw unsupportedParameter(path);
      for (const [name, child] of node.children) walk(child, path === '' ? name : `${path}.${name}`);
    };
    walk(this.#node, this.#path);
  }
}

const newNode = (): Node => ({ value: null, read: false, children: new Map() });
