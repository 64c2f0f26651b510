/** Helpers that create and update elements. They insert text only with `textContent`, so data never becomes markup. */

/** Returns an element of the frame in ../frame/html.ts. */
export function element<T extends Element = HTMLElement>(id: string): T {
  const found = document.querySelector<T>(`#${id}`);
  if (found === null) throw new Error(`The page has no element with the ID ${id}.`);
  return found;
}

/** Creates an element as the last child of `parent`. */
export function append<Tag extends keyof HTMLElementTagNameMap>(
  parent: Element,
  tag: Tag,
  text = '',
  className?: string,
): HTMLElementTagNameMap[Tag] {
  const child = document.createElement(tag);
  child.textContent = text;
  if (className !== undefined) child.className = className;
  parent.append(child);
  return child;
}

export function appendButton(parent: Element, text = '', className?: string): HTMLButtonElement {
  const button = append(parent, 'button', text, className);
  button.type = 'button';
  return button;
}

/** Skips text that is unchanged, so that the browser does not repeat the layout or announce the text again. */
export function setText(target: Element, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}

/** The element of a list item, and a function that shows the item's current data in it. */
export interface ItemView<Item> {
  readonly root: HTMLElement;
  update(item: Item): void;
}

/** A list whose elements are updated in place, so that they keep the focus. */
export class KeyedList<Item extends { readonly id: string | number }> {
  readonly #parent: Element;
  readonly #create: (item: Item) => ItemView<Item>;
  readonly #views = new Map<Item['id'], ItemView<Item>>();

  constructor(parent: Element, create: (item: Item) => ItemView<Item>) {
    this.#parent = parent;
    this.#create = create;
  }

  draw(items: readonly Item[]): void {
    // An element that moves loses the focus.
    const focused = document.activeElement;
    const ids = new Set(items.map(({ id }) => id));
    for (const [id, view] of this.#views) {
      if (ids.has(id)) continue;
      view.root.remove();
      this.#views.delete(id);
    }
    for (const [index, item] of items.entries()) {
      const view = this.#views.get(item.id) ?? this.#create(item);
      this.#views.set(item.id, view);
      const occupant = this.#parent.children[index] ?? null;
      if (occupant !== view.root) this.#parent.insertBefore(view.root, occupant);
      view.update(item);
    }
    if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
  }
}
