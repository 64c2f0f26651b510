/** Writes the Markdown copies to which llms.txt leads. The plugin's own copies lose anchors, images, and each README. */
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createMarkdownRenderer } from 'vitepress';
import { isPage, ROOT, SOURCE_URL } from './links.mjs';

const RELATIVE_LINK = /\[([^\]]*)\]\((?!\w+:|#)([^)#\s]+)[^)]*\)/g;
const IMAGES = 'docs/images';
const isCopied = (path: string): boolean => isPage(path) || path === 'API.md';

/**
 * The build has checked all links of the pages. Those that leave the copies get the same target as in the HTML.
 * @param manual the pages of llms-full.txt
 */
export function writeCopies(folder: string, manual: readonly string[]): void {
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
  const fromRoot = (page: string): string =>
    readFileSync(join(folder, page), 'utf8').replace(
      /\]\((?!\w+:)([^)#\s]*)(#[^)\s]*)?\)/g,
      (link, file: string, anchor = '') => {
        const path = file === '' ? page : join(dirname(page), file);
        // Code can look like a link.
        return existsSync(join(folder, path)) ? `](${path}${anchor})` : link;
      },
    );
  writeFileSync(
    join(folder, 'llms-full.txt'),
    manual.map((page) => `---\nurl: ${page}\n---\n\n${fromRoot(page)}`).join('\n'),
  );
}

/** Writes the construct's API as a plain page with the site's styles. */
export async function writeApiPage(folder: string, base: string): Promise<void> {
  const markdown = await createMarkdownRenderer(ROOT);
  const styles = readFileSync(join(folder, 'index.html'), 'utf8').match(/<link rel="preload stylesheet"[^>]*>/g) ?? [];
  const head = `<meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Construct API | Synkti</title>`;
  const body = `<a href="${base}docs/">← The Synkti manual</a>${markdown.render(readFileSync(join(ROOT, 'API.md'), 'utf8'))}`;
  writeFileSync(
    join(folder, 'API.html'),
    `<!doctype html><html lang="en">${head}${styles.join('')}<main class="vp-doc api">${body}</main>`,
  );
}
