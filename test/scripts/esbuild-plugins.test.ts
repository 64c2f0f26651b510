import { describe, expect, it } from 'vitest';
import { usedExports, withInlineTexts } from '../../scripts/esbuild-plugins.ts';

describe('bundles of the SDK', () => {
  it('have inlined texts and no other changes', () => {
    const constants = 'const _xN = "xmlName";\nconst _It = "Item";\n';
    const kept = 'const _p = "__proto__";\nf(`_It`, "_It", a._It, n_It, _Item, { [_p]: 1, [other]: 2 });';
    expect(withInlineTexts(`${constants}${kept}\nA = [_It, { [_xN]: _It }, c ? [_xN]: 0];`).trim()).toBe(
      `${kept}\nA = ["Item", { "xmlName": "Item" }, c ? ["xmlName"]: 0];`,
    );
  });

  it('have only the exports that dynamic imports use', () => {
    const source = "const { A, B } = await import('x'); new (await import('x')).C(); (await import('y')).D;";
    expect(usedExports(source, 'x')).toEqual(['A', 'B', 'C']);
    expect(() => usedExports("const all = await import('x');", 'x')).toThrow('Write "const { Name }');
  });
});
