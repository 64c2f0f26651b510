/**
 * Finds the paths in a program's code, and what it does with each. It follows a path through assignments and parameters
 * by their names, so that the folder of an earlier run's output does not count as an input.
 */
import { type Source, stringsIn } from './code-text.ts';

/** After a `probe`, such as a listing, a program goes on without the files. A `read` fails without them. */
export type Use = 'probe' | 'read' | 'write' | 'unknown';

export interface NamedPath {
  /** As the code has it, with `*` for each computed part. */
  readonly pattern: string;
  /** True if it starts with `**`, which searches all folders. */
  readonly isRecursive: boolean;
  readonly file: string;
  readonly uses: Set<Use>;
  /** The variables, parameters, and flags that hold it. */
  readonly names: Set<string>;
}

const CALLS: readonly (readonly [RegExp, Use | 'passes' | 'nothing'])[] = [
  [
    /glob|^(listdir|scandir|iterdir|walk\w*|read_?dir\w*|files|dirs|ls)$|exists|^is_?(file|dir)$|last_checkpoint/i,
    'probe',
  ],
  [
    /^(print\w*|log|debug|info|warn\w*|error|echo|message|\w+(Error|Exception)|(get|has|set)attr|(starts|ends)with)$/,
    'nothing',
  ],
  [
    /^(mk|make_?|ensure_?|create_?)(dir|path|folder)|save|write|dump|export|^to(_|file)|^(rmtree|remove|unlink|touch|create|png|pdf)$|Logger$|FileHandler|basicConfig|ModelCheckpoint/i,
    'write',
  ],
  [/load|read|^from_?(pretrained|file)|^(genfromtxt|source|include|require|parse|connect)$|Dataset|Folder$/i, 'read'],
  [
    /^(|join\w*|\w*Path|path|str|format|(abs|real|norm)path|resolve|absolute|expand\w+|here|paste0?|get|getenv|with_\w+|as_posix|field|Field|Option|Argument|if|in|return|and|or|not)$/,
    'passes',
  ],
];
const OPTION = /^(add_argument|add_option|option|argument|DEFINE_string)$/;
const WRITE_MODE = /["'][wax][bt+]{0,2}(:\w+)?["']/;
/** No statement that matters is longer, and no path passes through more names. Both bound the work. */
const [MAX_STATEMENT, MAX_NAMES, MAX_PLACES] = [2_000, 40, 200];

interface Masked extends Source {
  /** The text with the words in its strings blanked, except for the fields of a format. */
  readonly masked: string;
}

/** Returns the innermost open bracket before a place, or else the start of its statement. */
function openerBefore(masked: string, at: number): { start: number; bracket: string; commas: number; part: number } {
  let [depth, commas, part] = [0, 0, -1];
  let start = at - 1;
  for (; start >= Math.max(0, at - MAX_STATEMENT); start--) {
    const one = masked.charAt(start);
    if (')]}'.includes(one)) depth++;
    else if ('([{'.includes(one) && depth-- === 0)
      return { start, bracket: one, commas, part: part < 0 ? start + 1 : part };
    else if (depth === 0 && one === ',' && commas++ === 0) part = start + 1;
    else if (depth === 0 && one === '\n' && !/[,([{\\+/]\s*$/.test(masked.slice(Math.max(0, start - 80), start))) break;
  }
  return { start, bracket: '', commas, part: start + 1 };
}

function closerAfter(masked: string, start: number): number {
  let depth = 0;
  for (let at = start; at < Math.min(masked.length, start + MAX_STATEMENT); at++) {
    if ('([{'.includes(masked.charAt(at))) depth++;
    else if (')]}'.includes(masked.charAt(at)) && --depth === 0) return at + 1;
  }
  return start + 1;
}

/** Returns the end of the function around a place, which is where its local variables end. */
function endOfFunction(masked: string, at: number): number {
  const length = masked.slice(at).search(/\n([ \t]*(def|class) |[^\s)])/);
  return length < 0 ? masked.length : at + length;
}

type Scope = readonly [source: Masked, from: number, to: number];

/** Collects what the program does with one path. */
class Trace {
  readonly #sources: readonly Masked[];
  readonly #found: NamedPath;
  readonly #seen = new Set<string>();

  constructor(sources: readonly Masked[], found: NamedPath) {
    [this.#sources, this.#found] = [sources, found];
  }

  /** Looks at each place that uses a name, in one function or else in all files. */
  follow(name: string, scope?: Scope): void {
    const key = `${name} ${scope?.[0].path} ${scope?.[2]}`;
    if (this.#seen.has(key) || this.#seen.size > MAX_NAMES) return;
    this.#seen.add(key);
    this.#found.names.add(name);
    const use = new RegExp(`\\b${name}\\b(?!\\s*(=(?!=)|<-|\\()|\\.(join|exists|is[fd]|dirname|basename|split))`, 'g');
    const asKey = new RegExp(`(?<=\\[|get\\(|getenv\\()["']${name}["']`, 'g');
    for (const [source, from, to] of scope ? [scope] : this.#sources.map((one): Scope => [one, 0, one.text.length])) {
      if (!source.hasQuotes) continue;
      const places = [...source.masked.slice(from, to).matchAll(use), ...source.text.slice(from, to).matchAll(asKey)];
      for (const { index, 0: word } of places.slice(0, MAX_PLACES))
        this.place(source, from + index, from + index + word.length);
    }
  }

  /** Records what becomes of the value at a place, from the innermost call around it outwards. */
  place(source: Masked, at: number, end: number): void {
    const { masked, text } = source;
    const method = /^\.(\w+)\(/.exec(masked.slice(end, end + 40))?.[1];
    if (method !== undefined && this.#call(source, method, end + method.length + 1) === 'decided') return;
    const { start, bracket, commas, part } = openerBefore(masked, at);
    const head = text.slice(part, at);
    const [, owner, name] =
      /^\s*(?:const |let |var |for )?(\w+\.)?["']?(\w+)["']?\s*(?::[^=\n]*=|=(?!=)|<-|:| in )/.exec(head) ?? [];
    if (bracket === '') {
      if (/\b(return|yield)\b/.test(head)) this.#found.uses.add('unknown');
      const isLocal =
        owner === undefined && /^[ \t]/.test(head) && !/^\s*\w+\s*:/.test(head) && isInFunction(masked, at);
      if (name !== undefined && !/^(if|else|elif|try)$/.test(name))
        this.follow(name, isLocal ? [source, at, endOfFunction(masked, at)] : undefined);
      return;
    }
    const closer = closerAfter(masked, start);
    const before = masked.slice(Math.max(0, start - 60), start);
    const callee = bracket === '(' ? (/\w*$/.exec(before)?.[0] ?? '') : '';
    if (/\bdef \w+$/.test(before)) {
      if (name !== undefined) this.follow(name, [source, closer, endOfFunction(masked, closer)]);
    } else if (OPTION.test(callee)) {
      const flags = [...text.slice(start, closer).matchAll(/(?:\(\s*["']|["']--|dest\s*=\s*["'])(\w[\w-]*)/g)];
      if (commas > 0) for (const [, flag = ''] of flags) this.follow(flag.replaceAll('-', '_'));
    } else if (bracket === '{' && name !== undefined) this.follow(name);
    else if (this.#followParameter(callee, name, commas)) return;
    else {
      const verdict = this.#call(source, callee, start);
      if (verdict === 'passes') this.place(source, start, closer);
      if (verdict === 'unknown') this.#found.uses.add('unknown');
      if (verdict === 'unknown' && name !== undefined) this.#found.names.add(name);
    }
  }

  /** Records the use by a well-known function. @param start the place of its opening parenthesis */
  #call({ text, masked }: Masked, callee: string, start: number): 'decided' | 'passes' | 'unknown' {
    const closer = closerAfter(masked, start);
    const call = text.slice(start, closer);
    let use = CALLS.find(([pattern]) => pattern.test(callee))?.[1];
    if (/^f?open(Sync)?$|File$/.test(callee)) use ??= WRITE_MODE.test(call) ? 'write' : 'read';
    // The program fetches what it lacks.
    if (/\bdownload\s*=\s*True/.test(call)) use = 'nothing';
    if (use === undefined || use === 'passes') return use ?? 'unknown';
    const prepares = /^.*\n?.*\b(makedirs|mkdir\w*|rmtree|remove|unlink|dir\.create)\(/;
    if (use === 'probe' && /exists|dir$/i.test(callee) && !/^(list|scan|iter)/.test(callee))
      use = prepares.test(masked.slice(closer, closer + 200)) ? 'write' : use;
    const stops =
      /\bassert [^\n]*$/.test(masked.slice(Math.max(0, start - 80), start)) ||
      /^:\s*(raise|(sys\.)?exit)\b/.test(masked.slice(closer, closer + 80));
    if (use === 'probe' && stops) use = 'read';
    else if (use === 'read' && /\btry\s*[:{]\s*\n(.*\n)?.*$/.test(masked.slice(Math.max(0, start - 200), start)))
      use = 'probe';
    if (use !== 'nothing') this.#found.uses.add(use);
    return 'decided';
  }

  /** Follows an argument into a function or a class of the program. Returns false if it has none of that name. */
  #followParameter(callee: string, keyword: string | undefined, position: number): boolean {
    if (/^(|get|join|load|save|write|read|open)$/.test(callee)) return false;
    const head = new RegExp(`\\bdef ${callee}\\(|\\bclass ${callee}\\b(?:(?!\\nclass )[^])*?def __init__\\(`);
    return this.#sources.some((source) => {
      const found = head.exec(source.masked);
      if (found === null) return false;
      const start = found.index + found[0].length;
      const closer = closerAfter(source.masked, start - 1);
      const list = source.masked.slice(start, closer - 1).replace(/\[[^\]]*\]|\([^)]*\)/g, '');
      const names = list.split(',').flatMap((one) => /^\s*(?!self\b|cls\b)(\w+)/.exec(one)?.[1] ?? []);
      const name = keyword === undefined ? names[position] : names.find((one) => one === keyword);
      if (name !== undefined) this.follow(name, [source, closer, endOfFunction(source.masked, closer)]);
      return name !== undefined;
    });
  }
}

function isInFunction(masked: string, at: number): boolean {
  const start = masked.lastIndexOf('def ', at);
  return start >= 0 && endOfFunction(masked, start) >= at;
}

/** Matches the parts of a path that stand apart, as in `join("a", "b")` and `Path("a") / "b"`. */
const SPLIT_PATH = /(["'])(?:(?<=(?:join\w*|[pP]ath|here)\([^()\n]{0,200})\s*,|\s*\/)\s*f?\1/g;
/** Matches the home folder before the rest of a path. */
const IN_HOME = /[\w.]*(?:expanduser\(["']~["']\)|Path\.home\(\)|homedir\(\))\s*[,/]\s*f?(["'])/g;
const COMPUTED_PART = /\$?\{[^}]*\}|\$\(\w+\)|\$\w+|%\d*[sd]|\*+/g;

function withMask(source: Source): Masked {
  if (!source.hasQuotes) return { ...source, masked: source.text };
  const text = source.text.replace(IN_HOME, '$1~/').replace(SPLIT_PATH, '/');
  let [masked, end] = ['', 0];
  for (const { index, 0: string } of stringsIn(text)) {
    const inner = string.slice(1, -1).replace(/\{([\w.]+)\}|[\s\S]/g, (_, field) => (field ? ` ${field} ` : ' '));
    masked += `${text.slice(end, index)}"${inner}"`;
    end = index + string.length;
  }
  return { ...source, text, masked: masked + text.slice(end) };
}

/** Records the use of a word in a command or a configuration. `before` is the start of its line, and `after` what follows. */
function traceWord(trace: Trace, found: NamedPath, before: string, after: string): void {
  const command = before.replace(/.*(;|&&|\|)/, '');
  const name = /([\w-]+)["']?(?:\s*[=:]\s*|(?<=(?:^|\s)-[\w-]+)\s+)["']?$/.exec(command)?.[1]?.replace(/^-+/, '');
  const isPrepared = /-d ["']?$/.test(command) && /^[^\n]*\s+(then\s+)?mkdir\b/.test(after);
  if (/(>|\btee( -a)?|\s-o)\s*["']?$|^\s*(mkdir|rm|touch)\s/.test(command) || isPrepared) found.uses.add('write');
  else if (/^\s*(echo|printf)\s/.test(command) && !command.includes('$(')) return;
  else {
    found.uses.add(
      /\s-[def] ["']?$|\b(find|ls|in)\s/.test(command) || (found.pattern.includes('*') && name === undefined)
        ? 'probe'
        : 'unknown',
    );
    if (name !== undefined) trace.follow(name.replaceAll('-', '_'));
  }
}

/**
 * Returns the strings and words of these files that can be paths, each once.
 * @param matters selects those whose uses are worth tracing
 */
export function namedPaths(files: readonly Source[], matters: (pattern: string, file: string) => boolean): NamedPath[] {
  const sources = files.map(withMask);
  const all = new Map<string, readonly [NamedPath, Trace]>();
  function entryOf(written: string, { path: file }: Source) {
    const pattern = written
      .replace(/^sqlite\S*?:\/\/\//, '')
      .replace(COMPUTED_PART, '*')
      .replace(/^(\.\/)+|(?<=.)\/+$/g, '');
    if (!all.has(pattern) && pattern.length < 300 && matters(pattern, file)) {
      const found: NamedPath = {
        pattern,
        isRecursive: /^(\.\/)?\*\*\//.test(written),
        file,
        uses: new Set(),
        names: new Set(),
      };
      all.set(pattern, [found, new Trace(sources, found)]);
    }
    return all.get(pattern);
  }
  function readWords(text: string, source: Source): void {
    for (const { index, 0: word } of text.matchAll(/(?:\$\{[^}\s]*\}|[^\s"'`=,;:|&<>()[\]])+[=:]?/g)) {
      const [found, trace] = (/[=:]$/.test(word) || text[index - 1] === ':' ? undefined : entryOf(word, source)) ?? [];
      if (found && trace)
        traceWord(trace, found, text.slice(text.lastIndexOf('\n', index) + 1, index), text.slice(index, index + 200));
    }
  }
  for (const source of sources) {
    const { text } = source;
    if (!source.hasQuotes) readWords(text, source);
    else for (const line of text.match(/(?<=^[ \t]*!).*/gm) ?? []) readWords(line, source);
    for (const { index, 0: string } of stringsIn(text)) {
      const [before, end] = [text.slice(Math.max(0, index - 40), index), index + string.length];
      const inner = string.slice(1, -1);
      if (!source.hasQuotes) {
        if (inner.includes(' ')) entryOf(inner, source)?.[0].uses.add('unknown');
      } else if (/(\b(system|run|call|Popen|check_\w+|exec\w*)\(|shell:)\s*f?$/.test(before) && inner.includes(' '))
        readWords(inner, source);
      // The key of a table, and a word that is compared, are no paths.
      else if (
        !/([\w\])]\[|[=!]=\s*|\.(get|pop)\()$/.test(before) &&
        !/^(:|\s*([=!]=|in ))/.test(text.slice(end, end + 4))
      ) {
        const [found, trace] = entryOf(inner, source) ?? [];
        trace?.place(source, index, end);
        // SQLite creates a database that is missing.
        if (/sqlite\S*:\/\/\/[^\n]*$/.test(text.slice(Math.max(0, index - 80), end))) found?.uses.add('probe');
        // Whoever reads a configuration or a workflow can be a library.
        if (/(\.(json|toml|gin|smk|nf)|Snakefile)$/.test(source.path)) found?.uses.add('unknown');
      }
    }
  }
  return [...all.values()].map(([found]) => found);
}

const OUTPUT_NAME =
  /(^|_)(out(put)?|save|log(ging|s)?|dest|cache|export|plot|fig(ure)?|tmp|default_root)s?_?(dir|path|folder|file|root|name|$)/i;

/**
 * True if the program would miss what lies at this path.
 * @param isLikely true if the path's name suggests an input
 */
export function isInput({ pattern, file, uses, names }: NamedPath, isLikely: boolean): boolean {
  if (uses.has('probe')) return true;
  if (uses.has('read')) return isLikely || !uses.has('write');
  if (!uses.has('unknown') || OUTPUT_NAME.test([...names][0] ?? '')) return false;
  if (isLikely || uses.has('write')) return isLikely;
  return (
    file === '' || /[./]/.test(pattern) || [...names].some((name) => /dir|path|root|folder|file|input/i.test(name))
  );
}
