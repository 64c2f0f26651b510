/**
 * Remembers the result of a function for each immutable object. The controllers of a node run after every event, and
 * derive the same facts from a spec that rarely changes.
 */
export function cached<Key extends object, Value extends object>(compute: (key: Key) => Value): (key: Key) => Value {
  const values = new WeakMap<Key, Value>();
  return (key) => {
    const known = values.get(key);
    if (known !== undefined) return known;
    const value = compute(key);
    values.set(key, value);
    return value;
  };
}

/** Remembers the result for the last text. A poll mostly returns the text of the one before it. */
export function cachedForLast<Value>(parse: (text: string) => Value): (text: string) => Value {
  let last: { readonly text: string; readonly value: Value } | undefined;
  return (text) => {
    if (last?.text !== text) last = { text, value: parse(text) };
    return last.value;
  };
}
