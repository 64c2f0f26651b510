import { expect, it } from 'vitest';
import { environmentWith, planned } from './planned.ts';

const pyproject = (tool: string): string =>
  `[project]\nname = "My.Lib"\ndynamic = ["version"]\ndependencies = ["six"]\n[tool.${tool}]\n`;

it.each([
  ['setuptools_scm', '1.1.dev3+gabc', true],
  ['setuptools_scm', '0.0.0', false],
  ['setuptools.dynamic', '1.1', false],
])('compares the version that %s builds with the installed %s', async (tool, version, warns) => {
  const interpreter = environmentWith({
    [`my_lib-${version}.dist-info/METADATA`]: `Name: My.Lib\nVersion: ${version}\n`,
  });
  const { advice } = await planned({ 'pyproject.toml': pyproject(tool) }, { interpreter });
  const warning = { text: expect.stringContaining(`has the version 0.0.0 instead of ${version}`), isRepeated: true };
  expect(advice.filter(({ text }) => text.includes('My.Lib has'))).toEqual(warns ? [warning] : []);
});
