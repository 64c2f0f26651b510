/** Lets the search answer questions. VitePress sends these functions to the browser as text, so they can use nothing around them. */
export const SEARCH = {
  options: {
    /** Drops the words that any question has, and the endings of English words. */
    processTerm: (term: string): string | null => {
      const common =
        'a an and are at be can could do does for from how i if in is it many me much my of on or set should that the there this to use using want what when where which why will with you your';
      const word = term.toLowerCase();
      return common.split(' ').includes(word)
        ? null
        : word.replace(/(?<=\w{3})(ing|ed|es|e|(?<!s)s)$/, '').replace(/(?<=\w{2})(\w)\1$/, '$1');
    },
  },
  searchOptions: {
    boost: { title: 4, text: 1, titles: 2 },
    // Only the last word can be unfinished, and short words differ from too many others by one letter.
    prefix: (_: string, at: number, terms: string[]): boolean => at === terms.length - 1,
    fuzzy: (term: string): number => (term.length > 5 ? 0.2 : 0),
    /** Guides come first, then references and pages on one tool, and then the pages for contributors. */
    boostDocument: (id: string): number => {
      if (/\/(design\/|architecture|figures|CHANGELOG|CONTRIBUTING|MAINTAINING)/.test(id)) return 0.2;
      return /-reference|\/(cli|options|roles|limits|verify-aws|runbook|snakemake|suspend)\./.test(id) ? 0.5 : 1;
    },
  },
};
