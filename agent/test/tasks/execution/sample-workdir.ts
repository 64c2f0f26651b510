/** A workdir with its setup, and a command that lists what a task finds. */
export const FILES = { 'in/a': 'a', 'in/b': 'b', 'old/x': 'x', 'old/y': 'y', kept: 'k', edited: 'e', kind: 'file' };
export const SETUP = 'mkdir -p env/bin env/locked; echo $$ > env/bin/tool; touch env/locked/gone; chmod 555 env/locked';
/** Prints each entry with its type, its time in microseconds, and its target or content. */
export const LIST = `'${process.execPath}' -e 'for (const path of fs.readdirSync(".", { recursive: true }).sort()) {
  const stats = fs.lstatSync(path, { bigint: true });
  const content = stats.isSymbolicLink() ? fs.readlinkSync(path) : stats.isFile() && !/tool/.test(path) && fs.readFileSync(path, "utf8");
  console.log(path, stats.mtimeNs / 1000n, content);
}'`;
