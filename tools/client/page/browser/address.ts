/** Reads and writes the fragment of the page's URL: `#TOKEN` as the terminal prints it, or `#task=ID` for one task. */

const TOKEN_KEY = 'synkti-token';
const TASK_PREFIX = '#task=';

export const addressOf = (task: string | null): string => (task === null ? '/' : `/${TASK_PREFIX}${task}`);

export const taskInAddress = (): string | null =>
  location.hash.startsWith(TASK_PREFIX) ? location.hash.slice(TASK_PREFIX.length) : null;

/**
 * Moves the token from the URL to the local storage, so that it leaves the address bar, and the URL of a task also works
 * in a new tab. Only pages on this port can read the storage, and the token ends with the server that has the port.
 */
export function takeToken(): string {
  const token = taskInAddress() === null ? location.hash.slice(1) : '';
  if (token === '') return localStorage.getItem(TOKEN_KEY) ?? '';
  localStorage.setItem(TOKEN_KEY, token);
  history.replaceState(null, '', '/');
  return token;
}
