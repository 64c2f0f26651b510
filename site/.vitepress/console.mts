import type { MarkdownOptions } from 'vitepress';

/** A line with a prompt, and the lines that a backslash joins to it. */
const COMMAND = /^\$ ((?:.*\\\n)*.*)/gm;

/** Makes the button of a console block copy its commands, without their prompts and their output. */
export const copyOnlyCommands: NonNullable<MarkdownOptions['codeTransformers']>[number] = {
  pre({ children }) {
    const value = [...this.source.matchAll(COMMAND)].map(([, command]) => command).join('\n');
    if (this.options.lang !== 'console' || value === '') return;
    for (const child of children) if (child.type === 'element') this.addClassToHast(child, 'vp-copy-ignore');
    children.push({
      type: 'element',
      tagName: 'span',
      properties: { hidden: true },
      children: [{ type: 'text', value }],
    });
  },
};
