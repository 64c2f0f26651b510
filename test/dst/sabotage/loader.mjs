/** A module hook that changes one text of one module as it loads, so that a sabotage never touches the checkout. */
let change;

export function initialize(data) {
  change = data;
}

export async function load(url, context, next) {
  const loaded = await next(url, context);
  if (url !== change.url) return loaded;
  const parts = String(loaded.source).split(change.from);
  if (parts.length !== 2) throw new Error(`${url} has "${change.from}" ${parts.length - 1} times instead of once.`);
  return { ...loaded, source: parts.join(change.to) };
}
