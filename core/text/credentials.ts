/**
 * Recognizes credentials before they are uploaded. The command line and the construct share this filter, so the file is
 * compiled with lib/, and must import nothing.
 */

/**
 * The default places of the login commands of tools. Each pattern matches the end of a path, because a task can move its
 * home folder into its output folder.
 */
const LOGIN_FILES = [
  // curl, pip, Git, Weights & Biases, and Heroku
  /[._]netrc/,
  /\.aws\/(credentials|(sso|cli|login)\/cache\/[^/]+)/,
  /\.?huggingface\/(token|stored_tokens)/,
  /\.git-credentials|\.config\/(git\/credentials|gh\/hosts\.yml)/,
  /\.ssh\/(id_[^/]+(?<!\.pub)|[^/]+\.pem)/,
  /\.docker\/config\.json|containers\/auth\.json|\.(apptainer|singularity)\/(docker-config\.json|remote\.yaml)/,
  /\.kube\/config/,
  /\.(pypirc|npmrc)|\.cargo\/credentials(\.toml)?|\.gem\/credentials/,
  /\.(pgpass|my\.cnf|mylogin\.cnf)/,
  /\.?kaggle\/(kaggle\.json|access_token)/,
  /gcloud\/(application_default_credentials\.json|(credentials|access_tokens)\.db|legacy_credentials\/.+)/,
  /\.azure\/(msal_token_cache\.\w+|accessTokens\.json|service_principal_entries\.json)/,
  /\.?rclone\.conf|\.(s3cfg|boto|passwd-s3fs)/,
  /\.(databrickscfg|vault-token|modal\.toml|comet\.config|cdsapirc)|\.mlflow\/credentials/,
  /\.terraform\.d\/credentials\.tfrc\.json/,
  /\.env/,
];

/** The names under which projects keep credentials, in addition to those that tools use in a home folder. */
const PROJECT_FILES = [
  /\.env\.(?!example$|sample$|template$|dist$)[^/]+/,
  /\.envrc|(?!([^/]*[._-])?(example|sample|template|dist)\.env$)[^/]+\.env/,
  /id_(rsa|dsa|ecdsa|ed25519)/,
  /(kaggle|credentials|client_secret[^/]*)\.json|\.?secrets\.(toml|ya?ml|json)/,
  /([^/]*(accessKeys|_credentials)|rootkey)( ?\(\d+\))?\.csv/,
  /\.dvc\/config\.local|[^/]+\.tfstate(\.\d+)?(\.backup)?/,
];

/** Files with these names often hold credentials, but can be ordinary inputs too. */
const DOUBTFUL_FILES = [
  /id_(ecdsa|ed25519)_sk|[^/]+\.(p12|pfx|ppk|jks|keytab)|kubeconfig/,
  /(credentials|secrets?|client_secret[^/]*|service[-_]account[^/]*)\.(json|ya?ml|toml)/,
  /\.env[ _-](?!example$|sample$|template$|dist$)[^/]+/,
  /\.env~|\.envs\/.+|\.secrets|\.dev\.vars|application_default_credentials\.json/,
  // A remote's address can have a token.
  /\.git\/config/,
];

const endingIn = (patterns: readonly RegExp[], flags = ''): RegExp =>
  new RegExp(`(^|/)(${patterns.map(({ source }) => source).join('|')})$`, flags);

const LOGIN_FILE = endingIn(LOGIN_FILES);
const PRIVATE_FILE = endingIn([...LOGIN_FILES, ...PROJECT_FILES]);
const SUSPECT_FILE = endingIn([...LOGIN_FILES, ...PROJECT_FILES, ...DOUBTFUL_FILES], 'i');

/**
 * The files whose content shows that they hold credentials. Each row has a pattern for the path, and one for the
 * content.
 */
const CREDENTIAL_CONTENTS: readonly (readonly [RegExp, RegExp])[] = [
  // A certificate has the same endings as a key.
  [/\.(pem|key)$/, /PRIVATE KEY-----/],
  [/\.json$/, /"private_key"\s*:\s*"-----/],
  // Code that only mentions the header has no key after it.
  [/./, /PRIVATE KEY( BLOCK)?-----(\s|\\[rn])+([\w-]+: .*\r?\n)*\s*[A-Za-z\d+/]{40}|^PuTTY-User-Key-File-\d/],
  // A tokenizer's file maps such words to numbers, or has short tokens.
  [/(^|[/._-])tokens?\.json$/, /"((access|refresh|id|api|auth)_?token"\s*:\s*"|token"\s*:\s*"[\w.~+/=-]{16})/i],
];
export const MAX_KEY_BYTES = 16_384;
/** A key can come with a long chain of certificates. */
const MAX_KEY_FILE_BYTES = 1_048_576;
/** Projects keep harmless settings in these files too, so their lines decide. */
const SETTINGS_FILE = /(^|\/)\.(npmrc|Renviron|flaskenv)$/;
/** A value that starts with a dollar sign only names a variable. */
const SETTING = /(\w+)[ \t]*=[ \t]*["']?([^\s"'$][^\r\n"']*)/g;
/** Scripts and the files of Terraform are code, so only a literal that is clearly a credential counts. */
const CODE_FILE = /\.(tf|tfvars(\.json)?|sh|bash|zsh)$/;
const LITERAL = /(\w+)"?[ \t]*(?:=|(?<="):)[ \t]*(?:"([^"$`\r\n]{8,})"|'([^'\r\n]{8,})'|([^\s"'$`;(]{8,})(?![^\s;]))/g;
/** Matches a placeholder of a template, and a path. */
const NO_VALUE = /your|xxx|change.?me|example|placeholder|^<|\.\.\.|^[~.]+\//i;
/** A file that consists of one word is a credential if that word starts like a token, or if the file's name says so. */
const MAX_WORD_BYTES = 512;
const KNOWN_TOKEN = /^(gh[pousr]_|github_pat_|glpat-|hf_|sk-|xox\w-|A[KS]IA)[\w-]{12}/;
const WORD_FILE = /(^|[/._-])(password|passwd|secret|token|key|apikey)(\.txt)?$/i;
/** Packages are public, and many have keys for their own tests. */
const IN_PACKAGE = /(^|\/)(site-packages|node_modules)\/[^/]+\//;

/** True if a login command writes this file. */
export const isCredentialFile = (path: string): boolean => LOGIN_FILE.test(path);

/** True if the path alone shows that the file holds credentials. */
export const hasPrivateName = (path: string): boolean => PRIVATE_FILE.test(path);

/** True if a file's text looks like a private key or a stored token. The path decides which patterns apply. */
export const hasPrivateContent = (path: string, text: string): boolean =>
  CREDENTIAL_CONTENTS.some(([name, content]) => name.test(path) && content.test(text));

export interface UploadedFile {
  /** Its paths, with `/` separators. A link is sent with the content of its target, so both of their paths count. */
  readonly paths: readonly string[];
  readonly bytes: number;
  /** Returns the content as Latin-1. */
  readonly read: () => string;
}

/** True if the name or the content of a file shows credentials so clearly that `run` leaves it out unasked. */
export function holdsCredentials({ paths, bytes, read }: UploadedFile): boolean {
  if (paths.some(hasPrivateName)) return true;
  const text = bytes <= MAX_KEY_BYTES ? read() : '';
  return paths.some((path) => hasPrivateContent(path, text));
}

/** @param isShell in Terraform, a value without quotes is a reference */
const hasLiteralCredential = (text: string, isShell: boolean): boolean =>
  [...text.matchAll(LITERAL)].some(([, name = '', ...forms]) => {
    const value = forms.slice(0, isShell ? 3 : 2).join('');
    return !NO_VALUE.test(value) && (isSecretVariable(name, value) || KNOWN_TOKEN.test(value) || hasPassword(value));
  });

/** True if no upload may send this file unless the user has said so. */
export function mayHoldCredentials(file: UploadedFile): boolean {
  const paths = file.paths.filter((path) => !IN_PACKAGE.test(path));
  if (paths.length === 0) return false;
  if (paths.every((path) => SETTINGS_FILE.test(path)) && file.bytes <= MAX_KEY_FILE_BYTES) {
    return [...file.read().matchAll(SETTING)].some(([, name = '', value = '']) => mayBeSecretVariable(name, value));
  }
  if (paths.some((path) => SETTINGS_FILE.test(path) || SUSPECT_FILE.test(path))) return true;
  if (
    paths.some((path) => CODE_FILE.test(path)) &&
    file.bytes <= MAX_KEY_FILE_BYTES &&
    hasLiteralCredential(
      file.read(),
      paths.some((path) => path.endsWith('sh')),
    )
  )
    return true;
  const word = file.bytes > MAX_WORD_BYTES ? undefined : /^(\S{8,})\s*$/.exec(file.read())?.[1];
  if (word !== undefined && (KNOWN_TOKEN.test(word) || paths.some((path) => WORD_FILE.test(path)))) return true;
  const ending = paths.map((path) => /\.(pem|key)$/i.exec(path)?.[1]?.toLowerCase()).find(Boolean);
  if (ending === undefined || file.bytes > MAX_KEY_FILE_BYTES) return holdsCredentials({ ...file, paths });
  const text = file.read();
  if (text.includes('PRIVATE KEY')) return true;
  // Data sets use `.key` for tables, so such a file counts only as a single word, or as a binary key.
  return ending === 'key'
    ? /^\S{8,}\s*$|^\x30[\x81\x82]/.test(text)
    : /\S/.test(text) && !/BEGIN [A-Z\d ]+-----/.test(text);
}

const MAX_LISTED = 50;
/** With more files, the explanation would scroll out of a terminal. */
const MAX_LISTED_TWICE = 9;

/**
 * Explains both ways to decide on such files, as the rest of a sentence that starts with their folder. It lacks the last
 * period.
 * @param paths relative to the folder of `ignoreFile`
 */
export function credentialsProblem(paths: readonly string[], ignoreFile: string): string {
  const rules = paths
    .slice(0, MAX_LISTED)
    .map((path) => `/${path.replace(/[\\[\]*]| $/g, '\\$&').replace(/\p{Cc}/gu, '?')}`);
  const [files, them, lines] =
    paths.length === 1 ? ['a file', 'it', 'this line'] : [`${paths.length} files`, 'them', 'these lines'];
  // A space before a rule would change it, so the rules are not indented.
  const sending =
    rules.length > MAX_LISTED_TWICE
      ? [
          `Those lines leave out files that can hold credentials. To send one instead, put ! before its line:`,
          '',
          `!${rules[0]}`,
        ]
      : [`To send ${them}, add ${lines} instead:`, '', ...rules.map((rule) => `!${rule}`)];
  return [
    `has ${files} that can hold credentials, which others could read after the upload.`,
    `To leave ${them} out, add ${lines} to ${ignoreFile}:`,
    '',
    ...rules,
    '',
    ...sending,
    '',
    ...(paths.length > MAX_LISTED
      ? [`These are the first ${MAX_LISTED}. A pattern such as *.pem covers many files.`]
      : []),
    'A safer way to give a program a token is a secret',
  ].join('\n');
}

const SECRET_NAME =
  /(^|_)(\w*PASSWORD|PASSWD|\w*SECRET|(?<!(BOS|EOS|PAD|UNK|STOP|PER)_)TOKEN|(API|SECRET|ACCESS|PRIVATE)_?KEY|SECRET_KEY_BASE)$/i;
const URL_WITH_PASSWORD = /^[a-z][a-z0-9+.-]*:\/\/[^\s/:@]*:(?!\$)[^\s/@]+@/i;
/** An ARN, a path, or a switch refers to a secret at most. */
const REFERENCE = /^(arn:|\/|(true|false|yes|no|0|1|)$)/i;

export const hasPassword = (url: string): boolean => URL_WITH_PASSWORD.test(url);

/** True if the name of an environment variable shows that its value is a secret. */
export const isSecretVariable = (name: string, value: string): boolean =>
  SECRET_NAME.test(name) && !REFERENCE.test(value);

const DOUBTFUL_NAME =
  /(^|_)(\w*(PASS(WORD|WD|PHRASE|CODE)?|SECRETS?|TOKEN|KEY)|PWD?|PAT|CRED(S|ENTIALS?)?|AUTH|AUTHORIZATION|BEARER|JWT|COOKIE|DSN|WEBHOOK|LICENSE)(_|\d*$)/i;
const DOUBTFUL_VALUE =
  /PRIVATE KEY|:\/\/[^\s/]+@|\b(password|pwd|secret|token|sig|signature|key)"?\s*[=:]|^(Bearer|Basic) |^(?=.*\d)(?=.*[a-z])[a-z\d+=]{24,}$/i;
const PATH = /^[~.]*\/[\w.-]+\/[\w./-]*$|^\/[a-z.]*$/;

/** Pairs of a name and a value that only sound like a credential: a token of a tokenizer, a column, and the name of a file. */
const PLAIN_SETTINGS: readonly (readonly [RegExp, RegExp])[] = [
  [/(^|_)(BOS|EOS|EOT|PAD|UNK|SEP|CLS|MASK|STOP|START|END)_TOKEN$/i, /^(<[|/]?[a-z_]+\|?>|\[[A-Z]+\])$/],
  [/^(SORT|ORDER|GROUP|JOIN|PARTITION|INDEX|LABEL|TEXT|TARGET|METRIC)_(BY_)?KEY$/i, /^[a-z]{1,15}([_./][a-z]{1,15})*$/],
  [/_(FILE|PATH)$/i, /^([\w.-]+\/)*[\w.-]+\.(txt|jsonl?|[ct]sv|ya?ml|toml|bin|npy|pkl|pem|key)$/],
];

export const isPlainSetting = (name: string, value: string): boolean =>
  PLAIN_SETTINGS.some(([names, values]) => names.test(name) && values.test(value));

/** True if no upload may send this variable unless the user has said so. */
export const mayBeSecretVariable = (name: string, value: string): boolean =>
  DOUBTFUL_VALUE.test(value) ||
  KNOWN_TOKEN.test(value) ||
  (DOUBTFUL_NAME.test(name) &&
    !/^(true|false|yes|no|\d{0,3})$/i.test(value) &&
    !PATH.test(value) &&
    !isPlainSetting(name, value));

/** True if a task or a call may not contain this value unless the user insists. A shorter one would match by chance. */
export const isProtectedValue = (name: string, value: string): boolean =>
  value.length >= 8 && !/^(OLD)?PWD$/.test(name) && mayBeSecretVariable(name, value);
