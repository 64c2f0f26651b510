/** Access to the elements that `pageHtml` in ../report/page.ts writes. */

export function element<T extends HTMLElement = HTMLElement>(id: string): T {
  const found = document.querySelector<T>(`#${id}`);
  if (found === null) throw new Error(`The page has no element with the ID ${id}.`);
  return found;
}

/** Parses the JSON in a script element. */
export const pageData = <T>(id: string): T => JSON.parse(element(id).textContent ?? '') as T;
