/** Makes the website from the repository's Markdown files, which are written for GitHub. */
import { defineConfig } from 'vitepress';
import llms from 'vitepress-plugin-llms';
import { copyOnlyCommands } from './console.mjs';
import { writeApiPage, writeCopies } from './copies.mjs';
import { checkAnchors, githubSlug, ROOT, rewriteLinks } from './links.mjs';
import { SEARCH } from './search.mjs';
import { sidebarOf } from './sidebar.mjs';

const manual = sidebarOf('docs/README.md');
const forContributors = sidebarOf('docs/design/README.md');
const CONTRIBUTORS_PAGES = [
  'docs/design/**',
  'docs/architecture.md',
  'docs/figures.md',
  'CONTRIBUTING.md',
  'MAINTAINING.md',
];

/** A browser would break the line after each hyphen. */
const FLAG = /(?<=[ >])--?[a-z][\w-]*/g;

export default defineConfig({
  title: 'Synkti',
  description: 'Runs batch jobs, LLMs, and web services on EC2 Spot Instances.',
  base: process.env.SITE_BASE ?? '/',
  srcDir: ROOT,
  // Vue cannot compile the HTML in API.md, so copies.mts writes its page.
  srcExclude: ['!(docs)/**/*.md', '.*/**/*.md', 'API.md'],
  rewrites: (page) => page.replace(/README\.md$/, 'index.md'),
  // The pages tell readers to open the emulator's addresses.
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    anchor: { slugify: githubSlug },
    attrs: { disable: true },
    languageAlias: { jsonl: 'json' },
    codeTransformers: [copyOnlyCommands],
    config: (markdown) => {
      markdown.use(rewriteLinks);
      // The theme styles only fenced code.
      markdown.renderer.rules.code_block = markdown.renderer.rules.fence;
      // Vue would evaluate {{ in a span of code.
      const render = markdown.renderer.rules.code_inline;
      markdown.renderer.rules.code_inline = (...args) =>
        render?.(...args)
          .replace('<code', '<code v-pre')
          .replace(FLAG, '<span class="flag">$&</span>') ?? '';
    },
  },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/' },
      { text: 'Changelog', link: '/CHANGELOG' },
      { text: 'For contributors', link: '/docs/design/' },
    ],
    sidebar: {
      ...Object.fromEntries(CONTRIBUTORS_PAGES.map((page) => [`/${page.replace(/\*\*|\.md/, '')}`, forContributors])),
      '/': manual,
    },
    outline: [2, 3],
    search: { provider: 'local', options: { miniSearch: SEARCH } },
  },
  vite: {
    plugins: [
      // The pages lie outside this package, so they would not find its Vue.
      {
        name: 'find-vue',
        enforce: 'pre',
        resolveId: (id, _, { ssr }) => (ssr && /^vue(\/|$)/.test(id) ? { id, external: true } : null),
      },
      llms({
        sidebar: manual,
        injectLLMHint: false,
        details:
          'Start with [the README](README.md), which explains how to install Synkti, and what has not been tested.',
        // copies.mts writes these.
        generateLLMFriendlyDocsForEachPage: false,
        generateLLMsFullTxt: false,
        ignoreFiles: ['docs/**/README.md', ...CONTRIBUTORS_PAGES],
      }),
    ],
  },
  buildEnd: async ({ outDir, site }) => {
    await writeApiPage(outDir, site.base);
    checkAnchors(outDir, site.base);
    writeCopies(outDir, [
      'README.md',
      ...manual.flatMap(({ items = [] }) => items.map(({ link }) => `${link?.slice(1)}.md`)),
    ]);
  },
});
