/**
 * Ends the process after a command, even if something still keeps it alive. It waits until readers have received all output.
 *
 * @param waiting the number of bytes that a reader has not received yet
 * @param later calls a function after a delay, if the process is still alive then
 */
export function endSoon(waiting: () => number, exit: () => void, later: (act: () => void) => void): void {
  later(() => (waiting() > 0 ? endSoon(waiting, exit, later) : exit()));
}
