import { UserError } from '@synkti/core/text/user-error';
import { Argument, type Command } from 'commander';
import { writeOut } from '../terminal.ts';
import { bashScript, fishScript, treeOf, zshScript } from './scripts.ts';

const EXAMPLES = `
Examples:
  # For this shell.
  source <(synkti completion bash)
  synkti completion bash > ~/.local/share/bash-completion/completions/synkti
  # For zsh. Then start a new shell.
  synkti completion zsh > "\${fpath[1]}/_synkti"
  synkti completion fish > ~/.config/fish/completions/synkti.fish`;

/** `synkti completion`: prints a completion script. It is generated from the program, which must have all commands. */
export function register(program: Command): void {
  program
    .command('completion')
    .description('Writes a completion script for a shell: commands, options, files, and profiles.')
    // run() reports invalid shells.
    .addArgument(
      new Argument('<shell>', 'Name of the shell').choices(['bash', 'zsh', 'fish']).argParser((word) => word),
    )
    .addHelpText('after', EXAMPLES)
    .action((shell: string) => run(program, shell));
}

function run(program: Command, shell: string): void {
  if (shell !== 'bash' && shell !== 'zsh' && shell !== 'fish') {
    throw new UserError(`No completion for "${shell.slice(0, 40)}". Use bash, zsh, or fish.`);
  }
  const tree = treeOf(program);
  const scripts = { bash: bashScript, zsh: zshScript, fish: fishScript };
  writeOut(scripts[shell](tree));
}
