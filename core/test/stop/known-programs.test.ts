import { expect, it } from 'vitest';
import { knownProgram } from '../../stop/known-programs.ts';
import { decodeArguments, expectsSignal, mainScript, mentionedScripts } from '../../stop/r-code.ts';

const kindOf = (command: readonly string[]): string => {
  const { isRunner, hasOtherUse } = knownProgram(command);
  return isRunner && hasOtherUse ? 'runner' : hasOtherUse ? 'other use' : 'unknown';
};

it.each([
  ['runner', ['xargs', '-n1', 'python3']],
  ['runner', ['/opt/conda/bin/make']],
  ['runner', ['busybox', 'xargs']],
  ['runner', ['/usr/bin/perl', '-w', './parallel']],
  ['runner', ['/usr/lib/R/bin/exec/R', '--no-echo']],
  ['other use', ['/bin/busybox', 'dd']],
  ['other use', ['postgres: checkpointer ']],
  ['other use', ['/usr/bin/redis-server *:6379']],
  ['other use', ['/usr/local/gromacs/bin.AVX2_256/gmx_mpi', 'mdrun']],
  ['unknown', ['./script']],
  ['unknown', ['/opt/build/parallel']],
  ['unknown', ['python3', 'make']],
  ['unknown', ['perl', 'train.pl', 'parallel']],
  ['unknown', ['make-model']],
  ['unknown', ['make.py']],
  ['unknown', []],
])('finds the kind "%s" in %j', (kind, command) => {
  expect(kindOf(command)).toBe(kind);
});

const RSCRIPT = ['R', '--no-echo', '--no-restore', '--file=main.R'];

it.each([
  [true, 'if (file.exists(".RData")) load(".RData")'],
  [true, 'load(file.path(Sys.getenv("SYNKTI_CHECKPOINT_DIR"), ".RData"))'],
  [true, 'load(paste0(folder, "/.RData"))'],
  [true, 'cp "$SYNKTI_CHECKPOINT_DIR"/.RData .'],
  [true, '.Last <- function() write.csv(rows, "rows.csv")'],
  [true, 'run <- function() {\n  on.exit({\n    saveRDS(state, "state.rds")\n  })'],
  [true, 'on.exit(save_state())'],
  [true, 'reg.finalizer(state, store, onexit = TRUE)'],
  [false, 'x <- 1 # There must be no .RData.\n# load(".RData")'],
  [false, 'save(x, file = "results.RData"); save(x, file = sprintf("%d.RData", i))'],
  [false, 'save(x, file = paste0(format(i), "-", name, ".RData"))'],
  [false, 'list.files(pattern = "\\\\.RData$")'],
  [false, 'on.exit(close(connection)); saveRDS(.Last.value, "x.rds")'],
  [false, 'if (!exists("step")) step <- 0'],
])('says %s to a signal for Rscript with the code %s', (expected, code) => {
  expect(expectsSignal(RSCRIPT, [code])).toBe(expected);
});

it('signals an R that restores its workspace only if the code looks for variables', () => {
  for (const command of [
    ['R', '--save'],
    [...RSCRIPT, '--restore'],
  ]) {
    expect(expectsSignal(command, ['if (!exists("step")) step <- 0'])).toBe(true);
    expect(expectsSignal(command, ['if (!file.exists("state.rds")) step <- 0'])).toBe(false);
  }
});

it.each([
  [false, 'for (i in 1:50) { total <- total + i }'],
  [false, 'for (i in seq_along(files)) for (j in seq_len(n)) total <- total + j'],
  [false, 'for (f in list.files()) {\n  if (!exists("rows")) rows <- read(f) else rows <- rbind(rows, read(f))\n}'],
  [false, 'for (f in files) {\n  if (verbose) print(f)\n  total <- total + 1\n}'],
  [true, 'for (f in setdiff(files, done)) total <- total + 1'],
  [true, 'for (i in 1:50) if (i > step) work(i)'],
  [true, 'for (i in step:50) total <- total + i'],
  [true, 'for (i in 1:50) { if (i <= step) next; total <- total + i }'],
  [true, 'while (step < 50) for (j in 1:3) total <- total + j'],
])('says %s to a signal for an R that restores its variables before %s', (expected, loop) => {
  expect(expectsSignal(['R', '--save'], [`if (!exists("total")) total <- step <- 0\n${loop}`])).toBe(expected);
});

it('finds the scripts of R', () => {
  const commands = ['R --file=my~+~main.R', 'R -f a.R', 'R --file=-', 'R -e 1 --args -f a.csv', 'R --file=/dev/stdin'];
  const scripts = commands.map((command) => mainScript(decodeArguments(command.split(' '))));
  expect(scripts).toEqual(['my main.R', 'a.R', undefined, undefined, undefined]);
  expect(mentionedScripts('source("lib/state.R") # old.R\nR <main.r')).toEqual(['lib/state.R', 'main.r']);
});
