/** Runs an operation after all earlier ones have settled. Only its own caller sees its failure. */
export type SerialQueue = <T>(operation: () => T | Promise<T>) => Promise<T>;

export function serialQueue(): SerialQueue {
  let tail: Promise<unknown> = Promise.resolve();
  return (operation) => {
    const result = tail.then(operation);
    tail = result.catch(() => {});
    return result;
  };
}
