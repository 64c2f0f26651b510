import { append, appendButton } from './dom.ts';
import { showToast } from './status.ts';

/** Fills a list with shell commands, each with a button that copies it. */
export function drawCommands(
  list: Element,
  commands: readonly { readonly name: string; readonly text: string }[],
): void {
  list.replaceChildren();
  for (const { name, text } of commands) {
    const item = append(list, 'li');
    append(item, 'small', name);
    append(item, 'code', text);
    const button = appendButton(item, 'Copy');
    button.setAttribute('aria-label', `Copy: ${text}`);
    button.addEventListener('click', () => copyToClipboard(text));
  }
}

async function copyToClipboard(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    showToast(`Copied: ${text}`);
  } catch {
    showToast('The browser blocked the copy. Select the text and copy it.');
  }
}
