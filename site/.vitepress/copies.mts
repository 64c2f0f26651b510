/** Writes the Markdown copies to which llms.txt leads. The plugin's own copies lose anchors, images, and each README. */
import { cpSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isPage, ROOT, SOURCE_URL } from './links.mjs';

const RELATIVE_LINK = /\[([^\]]*)\]\((?!\w+:|#)([^)#\s]+)[^)]*\)/g;
const IMAGES = 'docs/images';
const isCopied = (path: string): boolean => isPage(path) || path === 'API.md';

/** The build has checked all links of the pages. Those that leave the copies get the same target as in the HTML. */
export function writeCopies(folder: string): void {
  cpSync(join(ROOT, IMAGES), join(folder, IMAGES), { recursive: true });
  for (const page of globSync(['*.md', 'docs/**/*.md'], { cwd: ROOT }).filter(isCopied)) {
    const copy = readFileSync(join(ROOT, page), 'utf8').replace(RELATIVE_LINK, (link, text: string, file: string) => {
      const path = join(dirname(page), file);
      if (isCopied(path) || path.startsWith(`${IMAGES}/`)) return link;
      if (SOURCE_URL) return `[${text}](${SOURCE_URL}/${path})`;
      return text === path ? `\`${path}\` in the checkout` : `${text} (\`${path}\` in the checkout)`;
    });
    mkdirSync(dirname(join(folder, page)), { recursive: true });
    writeFileSync(join(folder, page), copy);
  }
}
