/** Completion scripts for bash, zsh, and fish, from the tree of commands. */
import type { Command } from 'commander';

export interface CommandNode {
  /** For example `['tasks', 'show']`. Empty for the program itself. */
  readonly path: readonly string[];
  readonly commands: readonly { readonly name: string; readonly summary: string }[];
  readonly options: readonly OptionNode[];
  /** Valid values of its arguments, if they are a list. */
  readonly choices: readonly string[];
  /** True if its arguments are files. */
  readonly takesFiles: boolean;
}

interface OptionNode {
  readonly flag: string;
  readonly summary: string;
  readonly value: ValueKind;
}

/** The value of an option: none, a file, a folder, a profile of the AWS CLI, or another value. */
type ValueKind = 'none' | 'file' | 'folder' | 'profile' | 'other';

/** Lists the program, then its commands in order, each before its subcommands. */
export function treeOf(program: Command, path: readonly string[] = []): CommandNode[] {
  const help = program.createHelp();
  const commands = help.visibleCommands(program);
  const options = help.visibleOptions(program).flatMap((option) => {
    if (option.long === undefined) return [];
    return [{ flag: option.long, summary: firstLine(option.description), value: kindOf(option.flags) }];
  });
  const own: CommandNode = {
    path,
    commands: commands.map((command) => ({
      name: command.name(),
      summary: firstLine(command.summary() || command.description()),
    })),
    options,
    choices: program.registeredArguments.flatMap(({ argChoices }) => argChoices ?? []),
    takesFiles: program.registeredArguments.some((argument) => /file|grid/.test(argument.name())),
  };
  const nested = commands
    .filter((command) => command.name() !== 'help')
    .flatMap((command) => treeOf(command, [...path, command.name()]));
  return [own, ...nested];
}

function kindOf(flags: string): ValueKind {
  const value = /[<[]([^>\]]+)[>\]]/.exec(flags)?.[1];
  if (value === undefined) return 'none';
  if (flags.startsWith('--profile')) return 'profile';
  if (/folder/.test(value)) return 'folder';
  return /file|path/.test(value) && !flags.startsWith('--path') ? 'file' : 'other';
}

const MAX_SUMMARY = 72;

function firstLine(text: string): string {
  const line = text.replace(/\s+/g, ' ').trim();
  return line.length <= MAX_SUMMARY ? line : `${line.slice(0, MAX_SUMMARY - 3).trimEnd()}...`;
}

const PROFILES = `sed -n 's/^\\[\\(profile \\)\\{0,1\\}\\([^]]*\\)\\]$/\\2/p' ~/.aws/config ~/.aws/credentials 2>/dev/null | sort -u`;

/** ` tasks show`. Empty for the program itself. */
const pathText = (path: readonly string[]): string => path.map((name) => ` ${name}`).join('');

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** The pattern of all commands, for `case` in bash and zsh. */
const commandPattern = (tree: readonly CommandNode[]): string =>
  tree.flatMap(({ path }) => (path.length > 0 ? [quoted(pathText(path))] : [])).join(' | ');

/** The branches of a `case` in bash and zsh for options that take a value. */
const valueCases = (tree: readonly CommandNode[], bodies: Readonly<Partial<Record<ValueKind, string>>>): string =>
  Object.entries(bodies)
    .map(([kind, body]) => {
      const values = tree.flatMap(({ path, options }) =>
        options.filter(({ value }) => value === kind).map(({ flag }) => quoted(`${pathText(path)} ${flag}`)),
      );
      return values.length === 0 ? '' : `    ${values.join(' | ')})\n      ${body}\n      return ;;\n`;
    })
    .join('');

/** It must also run in bash 3.2 of macOS, which has no associative arrays and no mapfile. */
export function bashScript(tree: readonly CommandNode[]): string {
  const cases = valueCases(tree, {
    file: 'COMPREPLY=($(compgen -f -- "$cur"))',
    folder: 'COMPREPLY=($(compgen -d -- "$cur"))',
    profile: `COMPREPLY=($(compgen -W "$(${PROFILES})" -- "$cur"))`,
    other: ':',
  });
  const words = tree.map(({ path, commands, options, choices, takesFiles }) => {
    const list = [...commands.map(({ name }) => name), ...choices, ...options.map(({ flag }) => flag)].join(' ');
    const files = takesFiles ? ' files=1' : '';
    return `    ${quoted(pathText(path))}) list=${quoted(list)}${files} ;;`;
  });
  return `# bash completion of synkti. For this shell: source <(synkti completion bash)
# For all shells: synkti completion bash > ~/.local/share/bash-completion/completions/synkti
_synkti() {
  local cur="\${COMP_WORDS[COMP_CWORD]}" prev="\${COMP_WORDS[COMP_CWORD - 1]}" at='' list='' files='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "$at \${COMP_WORDS[i]}" in
    ${commandPattern(tree)}) at="$at \${COMP_WORDS[i]}" ;;
    esac
  done
  COMPREPLY=()
  case "$at $prev" in
${cases}  esac
  case "$at" in
${words.join('\n')}
  esac
  COMPREPLY=($(compgen -W "$list" -- "$cur"))
  if [[ -n $files && $cur != -* ]]; then COMPREPLY+=($(compgen -f -- "$cur")); fi
}
complete -o filenames -F _synkti synkti
`;
}

export function zshScript(tree: readonly CommandNode[]): string {
  const cases = valueCases(tree, {
    file: '_files',
    folder: '_files -/',
    profile: `compadd -- \${(f)"$(${PROFILES})"}`,
    other: ':',
  });
  const item = (name: string, summary: string): string => quoted(`${name}:${summary}`);
  const lists = tree.map(({ path, commands, options, choices, takesFiles }) => {
    const parts = [
      `      options=(${options.map(({ flag, summary }) => item(flag, summary)).join(' ')})`,
      `      commands=(${commands.map(({ name, summary }) => item(name, summary)).join(' ')})`,
      ...(choices.length > 0 ? [`      compadd -- ${choices.map(quoted).join(' ')}`] : []),
      ...(takesFiles ? ['      [[ $PREFIX == -* ]] || _files'] : []),
    ];
    return `    ${quoted(pathText(path))})\n${parts.join('\n')} ;;`;
  });
  return `#compdef synkti
# zsh completion of synkti. For this shell: source <(synkti completion zsh)
# For all shells: synkti completion zsh > "\${fpath[1]}/_synkti"
_synkti() {
  local at='' i
  local -a commands options
  for ((i = 2; i < CURRENT; i++)); do
    case "$at \${words[i]}" in
    ${commandPattern(tree)}) at="$at \${words[i]}" ;;
    esac
  done
  case "$at \${words[CURRENT - 1]}" in
${cases}  esac
  case "$at" in
${lists.join('\n')}
  esac
  (( \${#commands} )) && _describe -t commands 'command' commands
  _describe -o -t options 'option' options
}
if [[ $zsh_eval_context[-1] == loadautofunc ]]; then _synkti "$@"; else compdef _synkti synkti; fi
`;
}

export function fishScript(tree: readonly CommandNode[]): string {
  const lines = tree.flatMap(({ path, commands, options, choices, takesFiles }) => {
    const when = conditionOf(
      path,
      commands.map(({ name }) => name),
    );
    return [
      ...commands.map(
        ({ name, summary }) => `complete -c synkti ${when} -a ${quotedFish(name)} -d ${quotedFish(summary)}`,
      ),
      ...choices.map((choice) => `complete -c synkti ${conditionOf(path, [])} -a ${quotedFish(choice)}`),
      ...options.map((option) => `complete -c synkti ${conditionOf(path, [])} ${optionText(option)}`),
      ...(takesFiles ? [`complete -c synkti ${conditionOf(path, [])} -F`] : []),
    ];
  });
  return `# fish completion of synkti. For this shell: synkti completion fish | source
# For all shells: synkti completion fish > ~/.config/fish/completions/synkti.fish
complete -c synkti -f
${lines.join('\n')}
`;
}

/** True when the command line has each command of the path, and none of its subcommands. */
function conditionOf(path: readonly string[], next: readonly string[]): string {
  const seen = path.map((name) => `__fish_seen_subcommand_from ${name}`);
  const parts = path.length === 0 && next.length > 0 ? ['__fish_use_subcommand'] : seen;
  const open = path.length > 0 && next.length > 0 ? [`not __fish_seen_subcommand_from ${next.join(' ')}`] : [];
  const all = [...parts, ...open];
  if (all.length === 0) return '-n __fish_use_subcommand';
  return `-n ${quotedFish(all.join('; and '))}`;
}

function optionText({ flag, summary, value }: OptionNode): string {
  const takes =
    value === 'none'
      ? ''
      : value === 'file'
        ? ' -r -F'
        : value === 'folder'
          ? " -x -a '(__fish_complete_directories)'"
          : value === 'profile'
            ? ` -x -a ${quoted(FISH_PROFILES)}`
            : ' -x';
  return `-l ${flag.slice(2)}${takes} -d ${quotedFish(summary)}`;
}

const FISH_PROFILES = '(string replace -rf "^\\\\[(?:profile )?([^]]*)\\\\]\\$" "\\$1" < ~/.aws/config 2>/dev/null)';

/** In single quotes, fish has two escape sequences. */
const quotedFish = (text: string): string => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
