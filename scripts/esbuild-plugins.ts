/** Plugins of esbuild that make the bundles smaller. */
import { readFile } from 'node:fs/promises';
import { basename, dirname, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Plugin } from 'esbuild';

/**
 * Removes the SDK's credential chain from the agent and the Lambda functions, which provide their own credentials. This saves
 * 4 MB of memory. Do not use it in bundles that need the chain.
 */
export const noCredentialChain: Plugin = {
  name: 'no-credential-chain',
  setup(build) {
    build.onResolve({ filter: /^@aws-sdk\/credential-provider-node$/ }, () => ({
      path: 'none',
      namespace: 'no-chain',
    }));
    build.onLoad({ filter: /.*/, namespace: 'no-chain' }, () => ({
      contents:
        "export const defaultProvider = () => async () => { throw new Error('No credentials were provided.'); };",
      loader: 'js',
    }));
  },
};

/** Removes the SDK's event streams from the Lambda functions. Only calls such as S3's `SelectObjectContent` need them. */
export const noEventStreams: Plugin = {
  name: 'no-event-streams',
  setup(build) {
    build.onResolve({ filter: /^@smithy\/core\/event-streams$/ }, () => ({ path: 'none', namespace: 'no-streams' }));
    build.onLoad({ filter: /.*/, namespace: 'no-streams' }, () => ({
      contents: `export const resolveEventStreamSerdeConfig = (config) => config;
        export function eventStreamSerdeProvider() { throw new Error('This bundle has no event streams.'); }`,
      loader: 'js',
    }));
  },
};

/**
 * Removes classes of the SDK from the Lambda functions. It needs its hashes in JavaScript only where Node.js lacks its own,
 * its rate limiter only in the adaptive mode of retries, the headers only for event streams, and the identities only for
 * directory buckets. It constructs some of them anyway, so each becomes an empty class.
 */
export const noSpareClasses: Plugin = {
  name: 'no-spare-classes',
  setup(build) {
    const names = 'Sha1Js|Sha256Js|Md5Js|DefaultRateLimiter|HeaderFormatter|S3ExpressIdentityProviderImpl';
    build.onLoad({ filter: new RegExp(`@(aws-sdk|smithy).+[\\\\/](${names})\\.js$`) }, ({ path }) => ({
      contents: `export class ${basename(path, '.js')} {}`,
      loader: 'js',
    }));
  },
};

const UNUSED_BY_TUNNELS: Readonly<Record<string, string>> = {
  debug: 'export default () => () => {};',
  'proxy-agent-negotiate': "export function createNegotiateAuth() { throw new Error('This bundle has no Kerberos.'); }",
};

/** Removes the debug output and the Kerberos login of https-proxy-agent from the Lambda functions, which use neither. */
export const plainTunnels: Plugin = {
  name: 'plain-tunnels',
  setup(build) {
    build.onResolve({ filter: /^(debug|proxy-agent-negotiate)$/ }, ({ path, importer }) =>
      importer.includes('https-proxy-agent') ? { path, namespace: 'plain-tunnels' } : null,
    );
    build.onLoad({ filter: /.*/, namespace: 'plain-tunnels' }, ({ path }) => ({
      contents: UNUSED_BY_TUNNELS[path] ?? '',
      loader: 'js',
    }));
  },
};

/**
 * Reduces `await import('@aws-sdk/client-ec2')` to the exports that the file uses. esbuild removes unused exports only for
 * static imports, so otherwise each command that calls EC2 would load all 700 operations.
 */
export const sdkImports: Plugin = {
  name: 'sdk-imports',
  setup(build) {
    build.onResolve({ filter: /^@aws-sdk\/client-/ }, ({ kind, path, importer, resolveDir }) =>
      kind === 'dynamic-import'
        ? { path: `${path} in ${importer}`, namespace: 'sdk-imports', pluginData: { path, importer, resolveDir } }
        : null,
    );
    build.onLoad(
      { filter: /.*/, namespace: 'sdk-imports' },
      async ({ pluginData: { path, importer, resolveDir } }) => ({
        contents: `export { ${usedExports(await readFile(importer, 'utf8'), path).join(', ')} } from '${path}';`,
        resolveDir,
      }),
    );
  },
};

/** @throws Error if a dynamic import of the module is not followed by the names that it needs */
export function usedExports(source: string, path: string): string[] {
  const call = `await import\\('${path}'\\)`;
  const uses = [...source.matchAll(new RegExp(`\\{ ([\\w, ]+) \\} = ${call}|\\(${call}\\)\\.(\\w+)`, 'g'))];
  if (uses.length !== source.split(`import('${path}')`).length - 1) {
    throw new Error(`Write "const { Name } = await import('${path}')" or "(await import('${path}')).Name".`);
  }
  return [...new Set(uses.flatMap(([, names, name]) => names?.split(', ') ?? name ?? []))];
}

/** An error class passes its name and its fault to its base class, and then overwrites both with fields of the same values. */
const OVERWRITTEN_OPTIONS =
  /(name = ("\w+");\s+\$fault = ("\w+");[^()]*\(opts\) \{\s+super\(\{)\s+name: \2,\s+\$fault: \3,/g;

/**
 * Makes SDK bundles smaller. The SDK describes all operations of a service in one file, with computed keys such as
 * `{ [_xN]: _It }`, where `_xN` is a constant text. esbuild keeps all objects with computed keys, because their evaluation could
 * have side effects. For EC2, these are 500 kB. With the texts in place of the constants, esbuild can remove the unused
 * ones. The rest also compresses better, without thousands of short names.
 */
export const sdkSchemas: Plugin = {
  name: 'sdk-schemas',
  setup(build) {
    build.onLoad({ filter: /@aws-sdk[\\/].+[\\/]schemas[\\/]schemas_\d+\.js$/ }, async ({ path }) => ({
      contents: withoutImpliedNames(withInlineTexts(await readFile(path, 'utf8'))),
      loader: 'js',
    }));
    // Each of hundreds of error classes restores its own prototype, which only matters if classes are compiled to functions.
    build.onLoad(
      { filter: /@aws-sdk[\\/]client-.+[\\/]models[\\/](errors|\w+ServiceException)\.js$/ },
      async ({ path }) => ({
        contents: (await readFile(path, 'utf8'))
          .replace(/Object\.setPrototypeOf\(this, \w+\.prototype\);/g, '')
          .replace(OVERWRITTEN_OPTIONS, '$1'),
        loader: 'js',
      }),
    );
    // The SDK never reads the names of the regions' cities.
    build.onLoad({ filter: /@aws-sdk[\\/]core[\\/].+[\\/]partitions\.js$/ }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8')).replace(/"description": ".*"$/gm, ''),
      loader: 'js',
    }));
    // Each client imports its whole package.json, and reads only the version.
    build.onLoad({ filter: /@aws-sdk[\\/]client-[^\\/]+[\\/]package\.json$/ }, async ({ path }) => ({
      contents: JSON.stringify(JSON.parse(await readFile(path, 'utf8')), ['version']),
      loader: 'json',
    }));
  },
};

/** Replaces each use of a constant text, whose name starts with an underscore, by the text. */
export function withInlineTexts(source: string): string {
  const texts = new Map<string, string>();
  const uses = source.replace(/^const (_\w+) = ("[\w.-]*");$/gm, (declaration, name: string, text: string) => {
    if (text === '"__proto__"') return declaration;
    texts.set(name, text);
    return '';
  });
  // Literals and the names of properties are matched only to skip them.
  const tokens = /"(?:[^"\\]|\\.)*"|`[^`]*`|\.\w+|(?<=[{,]\s*)\[(_\w+)\](?=:)|\b_\w+/g;
  return uses.replace(tokens, (token, key?: string) => texts.get(key ?? token) ?? token);
}

/** Removes the name of a member in requests to EC2 where the SDK derives the same one from its name in responses. */
function withoutImpliedNames(source: string): string {
  return source.replace(/"ec2QueryName": `(\w+)`,\s+(?="xmlName": "(\w)(\w*)")/g, (entry, name, first, rest) =>
    name === `${first.toUpperCase()}${rest}` ? '' : entry,
  );
}

/** The errors that the calls about targets of a load balancer can have. Without its class, each would change its name. */
const TARGET_ERRORS = /\((TargetGroupNotFound|InvalidTarget|TooManyTargets|TooManyRegistrations|HealthUnavailable)/;

/**
 * Leaves out the classes of the errors of five services, of which there are over 200. The SDK then throws the service's
 * base class with the error's code as its name. Use it only for code that tells errors by their names, and before `sdkSchemas`.
 */
export const fewerErrorClasses: Plugin = {
  name: 'fewer-error-classes',
  setup(build) {
    const filter = /client-(ssm|sqs|eventbridge|cloudformation|elastic-load-balancing-v2)[\\/].+[\\/]schemas_\d+\.js$/;
    const keepIfUsed = (line: string): string => (TARGET_ERRORS.test(line) ? line : '');
    build.onLoad({ filter }, async ({ path }) => ({
      contents: withInlineTexts(
        (await readFile(path, 'utf8')).replace(/^n0_registry\.registerError\(.*$/gm, keepIfUsed),
      ),
      loader: 'js',
    }));
  },
};

/**
 * Gives each importer of a package's entry point a copy with only the statements that it needs. Otherwise, esbuild makes a
 * command load all that any other command uses from the same entry point, which can triple the time of its start.
 */
export const narrowEntryPoints: Plugin = {
  name: 'narrow-entry-points',
  setup: (esbuild) => {
    esbuild.onResolve({ filter: /^@synkti\// }, ({ path: name, importer }) => {
      const path = fileURLToPath(import.meta.resolve(name));
      const suffix = `?${relative(dirname(path), importer)}`;
      return basename(dirname(path)) === 'api' ? { path, suffix, pluginData: importer, sideEffects: false } : null;
    });
    esbuild.onLoad({ filter: /\/api\/[^/]+\.ts$/ }, async ({ path, pluginData: importer }) => {
      if (importer === undefined) return null;
      const words = new Set((await readFile(importer, 'utf8')).match(/\w+/g));
      const contents = (await readFile(path, 'utf8')).replace(
        /^export \{([^}]*)\} from .*/gm,
        (statement, names: string) =>
          names.match(/\w+/g)?.some((name) => name !== 'type' && words.has(name)) ? statement : '',
      );
      return { contents, loader: 'ts' };
    });
  },
};
