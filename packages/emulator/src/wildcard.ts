/**
 * Compiles a pattern, in which `*` matches any characters and `?` matches one. A backslash escapes them. Case-sensitive.
 * Both positions only advance or return to the last star, so that no pattern is slow.
 */
export function wildcard(pattern: string): (text: string) => boolean {
  const wanted = pattern.match(/\\.|./gs) ?? [];
  return (text) => {
    let [p, t, star, resume] = [0, 0, -1, 0];
    while (t < text.length) {
      if (wanted[p] === '*') [star, resume, p] = [p, t, p + 1];
      else if (wanted[p] === '?' || wanted[p]?.at(-1) === text[t]) [p, t] = [p + 1, t + 1];
      else if (star >= 0) [p, t, resume] = [star + 1, resume + 1, resume + 1];
      else return false;
    }
    while (wanted[p] === '*') p++;
    return p === wanted.length;
  };
}
