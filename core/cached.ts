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
