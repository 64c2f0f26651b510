/** Returns the names that an object in a JSON text has twice. DuckDB and pyarrow refuse such a text. @throws if it is not JSON */
export function repeatedKeys(json: string): string[] {
  JSON.parse(json);
  const open: Set<string>[] = [];
  const repeated: string[] = [];
  for (const [token, text, colon] of json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === '{') open.push(new Set());
    else if (token === '}') open.pop();
    else if (colon !== undefined) {
      const name: string = JSON.parse(text ?? '');
      if (open.at(-1)?.has(name)) repeated.push(name);
      open.at(-1)?.add(name);
    }
  }
  return repeated;
}
