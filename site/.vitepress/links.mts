/** Makes links that are written for GitHub work on the website, and fails the build if one leads nowhere. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import type { MarkdownRenderer } from 'vitepress';

export const ROOT = resolve(import.meta.dirname, '../..');
const { GITHUB_SERVER_URL, GITHUB_REPOSITORY, GITHUB_SHA } = process.env;
/** Only the workflow knows the repository's address. */
export const SOURCE_URL = GITHUB_REPOSITORY && `${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}/tree/${GITHUB_SHA}`;

export const isPage = (path: string): boolean => /^(docs\/.*|(?!API)\w+)\.md$/.test(path);

export const githubSlug = (heading: string): string =>
  heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_\- ]/gu, '')
    .replaceAll(' ', '-');

/** Points links to a README at the index of its folder, and links to other files at the repository. */
export function rewriteLinks(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push('rewrite-links', ({ tokens, env }) => {
    const inline = tokens.flatMap(({ children }) => children ?? []);
    for (const [index, link] of inline.entries()) {
      const [file = '', anchor] = link.type === 'link_open' ? (link.attrGet('href')?.split('#') ?? []) : [];
      if (file === '' || /^\w+:/.test(file)) continue;
      const path = relative(ROOT, resolve(dirname(env.path), file));
      if (!existsSync(join(ROOT, path))) throw new Error(`${env.relativePath} links to ${file}, which does not exist.`);
      if (isPage(path)) {
        link.attrSet('href', file.replace(/README\.md$/, 'index.md') + (anchor === undefined ? '' : `#${anchor}`));
      } else if (path === 'API.md') {
        // The page is no part of the app, whose router leaves a link with a target alone.
        const href = file.replace(/md$/, 'html') + (anchor === undefined ? '' : `#${anchor}`);
        Object.assign(link, { type: 'html_inline', content: `<a href="${href}" target="_self">` });
      } else if (SOURCE_URL) {
        link.attrSet('href', `${SOURCE_URL}/${path}`);
      } else {
        const close = inline.find(({ type }, other) => other > index && type === 'link_close');
        Object.assign(link, { type: 'html_inline', content: '' });
        const place =
          inline[index + 1]?.content === path ? ' in the checkout' : ` (<code>${path}</code> in the checkout)`;
        Object.assign(close ?? {}, { type: 'html_inline', content: place });
      }
    }
  });
}

/** VitePress checks the pages of links, but not their anchors. */
export function checkAnchors(folder: string, base: string): void {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'));
  const pages = new Map(names.map((name) => [base + name, readFileSync(join(folder, name), 'utf8')]));
  const broken = [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/ href="((?!\w+:)[^"]*#[^"]+)"/g)].flatMap(([, link = '']) => {
      const { pathname, hash } = new URL(link, `file://${path}`);
      const target = pages.get(pathname.replace(/\/$/, '/index.html'));
      return target?.includes(` id="${decodeURIComponent(hash.slice(1))}"`) ? [] : [`${path}: ${link}`];
    }),
  );
  if (broken.length > 0) throw new Error(`These links lead to no heading:\n${broken.join('\n')}`);
}
