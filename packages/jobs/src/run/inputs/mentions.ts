/** Lists the texts of a program that can name an input, and tells whether the task will observe their use. */
import { posix } from 'node:path';
import { hasNativeCode } from '../dependencies/environment.ts';
import { importedNames } from '../dependencies/imports.ts';
import type { Draft } from '../stages/draft.ts';
import { CONFIGURATION, isPython, readCode, type Source, stringsIn } from './code-text.ts';
import { type Library, type Literal, literalsInPython } from './python.ts';

export interface Mention extends Literal {
  /** This is empty for the command. */
  readonly file: string;
  /** If this is false, a miss would go unnoticed in the task. */
  readonly isObserved: boolean;
}

const PYTHON_COMMAND =
  /^\s*(\w+=\S* +|(sh -c|exec|time|nohup|env) +)*\S*\b(python[\d.]*|torchrun|accelerate|pytest|uv) /;
const WRITING_COMMAND =
  /(>|\btee( -a)?|\s-o|\b(out(put)?|save|logs?|cache|tmp)([_-]?(dir(ectory)?|folder|path|file))?\s*[=: ])\s*["']?$|^\s*(mkdir|rm|touch|echo|printf)\s(?!.*\$\()/i;
/** These open files through Python, or fail without them. Any library that is not listed counts as unsafe. */
const STRICT_LIBRARY = /^(numpy|pandas|scipy|sklearn|matplotlib|torch(vision)?|PIL|yaml|tqdm|dotenv|django|flask)$/;
const WRITING_CALL = /print|log|cat$|message|save|write|m(k|ake)_?dir|create|^(png|pdf)$/i;

/** False if the task's Python does not run the observer: in a container, before 3.8, or without `site`. */
export const observesPython = ({ inputs, packages, program }: Draft): boolean =>
  !inputs.isImage &&
  !/\bpython[\d.]* -\w*S/.test(program.command.join(' ')) &&
  !/\bpython[\s=<>"]+(2|3\.[0-7])(?!\d)/.test(packages.files['steps.json'] ?? '');

/** Returns the words of commands or of a configuration. */
function wordsIn(text: string, file: string, observes: boolean): Mention[] {
  return text.split(/;|&&|\||(?<!\\)\n/).flatMap((command) =>
    [...command.matchAll(/"[^"\n]* [^"\n]*"|(?:\$\{[^}\s]*\}|[^\s"'`=,:&<>()[\]])+[=:]?/g)].flatMap(
      ({ index, 0: word }) => {
        const before = command.slice(Math.max(0, index - 500), index);
        if (/[=:]$/.test(word) || before.endsWith(':')) return [];
        if (/^".*[$/*]/.test(word))
          return [word.slice(1, -1), ...word.slice(1, -1).split(' ')].map((one) => ({
            text: one,
            file,
            use: 'other' as const,
            isObserved: observes && PYTHON_COMMAND.test(command),
          }));
        const isTested = /\s-[def] ["']?$|(^|[\s(`])(find|ls|in)\s/.test(before) && !text.includes('mkdir');
        const use = WRITING_COMMAND.test(before) ? 'write' : isTested || word.includes('*') ? 'read' : 'other';
        const isObserved = observes && PYTHON_COMMAND.test(command) && use !== 'read' && !/<\s*$/.test(before);
        return { text: word.replaceAll('"', ''), file, use, isObserved };
      },
    ),
  );
}

/** Returns the strings of a language without a parser. The innermost open call of its line tells the use of each. */
function stringsOf({ path: file, text }: Source): Mention[] {
  const code = text.replace(/(?<=(?:join|[pP]ath|here)\([^()\n]{0,200})(["'])\s*,\s*\1/g, '/');
  return stringsIn(code).flatMap(({ index, 0: string }): Mention | Mention[] => {
    const before = code.slice(Math.max(0, index - 200), index).replace(/.*\n|\([^()]*\)|(join|[pP]ath|paste0?)\(/g, '');
    const callee = /([\w.]*)\([^(]*$/.exec(before)?.[1] ?? '';
    if (/^(system2?|exec\w*|.*\.exec\w*)$/.test(callee) || /shell:\s*$/.test(before))
      return wordsIn(string.slice(1, -1), file, false);
    const isKey = /[\w\])]\[$|[=!]=\s*$/.test(before) || code[index + string.length] === ':';
    const reads = /read|load|glob|list|exists|^dir$/i.test(callee);
    const use = isKey ? 'key' : reads ? 'read' : WRITING_CALL.test(callee) ? 'write' : 'other';
    return { text: string.slice(1, -1), file, use, isObserved: false };
  });
}

/** A path in quotes inside a string belongs to another language, such as SQL, whose reads the task cannot observe. */
function embeddedIn({ text, use, isMessage }: Literal, file: string, observes: boolean): Mention[] {
  if (isMessage || use !== 'other' || !/\s["']/.test(text)) return [];
  const isQuoted = (word: string): boolean => text.includes(`'${word}'`) || text.includes(`"${word}"`);
  return wordsIn(text, file, observes).filter((one) => /[./]/.test(one.text) && isQuoted(one.text));
}

export function mentionsIn(draft: Draft, sources: readonly Source[]): Mention[] {
  const observes = observesPython(draft);
  const isSetting = ({ path }: Source): boolean => CONFIGURATION.test(path) || /^the variable |\.env$/.test(path);
  const code = sources.filter((one) => one.hasQuotes && !isSetting(one));
  const isOnlyPython = observes && code.length > 0 && code.every(isPython);
  const { imports, environment } = draft.packages.comparison ?? {};
  const kindOf = (module: string): Library =>
    STRICT_LIBRARY.test(module) || !hasNativeCode(environment, module) ? 'strict' : 'native';
  const kinds = new Map(imports?.all.map((module) => [module, kindOf(module)]));
  const all = sources.flatMap((source): Mention[] => {
    const { path: file, text } = source;
    if (!isPython(source)) {
      const found = source.hasQuotes ? stringsOf(source) : wordsIn(text, file, observes);
      return isOnlyPython && isSetting(source)
        ? found.map((one) => ({ ...one, use: one.use === 'read' ? 'other' : one.use, isObserved: true }))
        : found;
    }
    const whole = file === '' ? (draft.program.command[2] ?? '') : readCode(draft.inputs.project, file);
    const above = (levels: number): string | undefined => {
      const folder = posix.join(posix.dirname(file), '../'.repeat(Math.max(0, levels)), '.');
      const back = draft.inputs.project.directory.split('/').flatMap((name) => (/^\.?$/.test(name) ? [] : '..'));
      return levels > 0 && folder.startsWith('..') ? ['*', ...back, folder].join('/') : undefined;
    };
    const libraries = new Map(importedNames(text).map(([name, module]) => [name, kinds.get(module) ?? 'observed']));
    const found = literalsInPython(whole.replace(/^[ \t]*[!%].*/gm, ''), above, libraries);
    // SQL can also get the name of a database as a parameter.
    const attaches = found.some((one) => /^\s*attach\s.*\bas\s/is.test(one.text));
    const literals = found.flatMap((one) => [
      { ...one, file, isObserved: observes && !(attaches && /\.(db|sqlite3?)$/.test(one.text)) },
      ...embeddedIn(one, file, observes),
    ]);
    return [...literals, ...wordsIn(text.match(/(?<=^[ \t]*!).*/gm)?.join('\n') ?? '', file, observes)];
  });
  const plain = (text: string): string =>
    text.replace(/^sqlite\S*?:\/\/\/|^(\.\/)+|(?<=.)\/+$/g, '').replace(/\$?\{[^}]*\}|\$\(\w+\)|\$\w+|%\d*[sd]/g, '*');
  const short = all.filter(({ text }) => text.length < 300).map((one) => ({ ...one, text: plain(one.text) }));
  return [
    ...new Map(
      short.map((one) => [`${one.use} ${one.isObserved} ${one.isHanded} ${one.text}`, one] as const).reverse(),
    ).values(),
  ];
}
