/**
 * Recognizes files of credentials by their names. A task's working folder is also its home folder, so the login commands
 * of many tools write there, and everyone who may submit tasks can read what a node uploads from it.
 *
 * The names are the default places of these tools. A file under another name is not found, and no content is examined.
 */
import { listPaths, type PathList } from './path-list.js';

/** Each pattern matches the end of a path, because a task can move its home folder into its output folder. */
const PATTERNS = [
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
const CREDENTIAL_FILE = new RegExp(`(^|/)(${PATTERNS.map(({ source }) => source).join('|')})$`);

export const isCredentialFile = (path: string): boolean => CREDENTIAL_FILE.test(path);

/** Returns undefined if none of the files is known to hold credentials. */
export const findCredentials = (paths: readonly string[]): PathList | undefined =>
  listPaths(paths.filter(isCredentialFile).sort());

/** Users are told to delete these files from the bucket. The rest of the folder must then still count as complete. */
export const countDeletedCredentials = (
  credentials: PathList | undefined,
  stored: readonly { path: string }[],
): number =>
  credentials === undefined
    ? 0
    : Math.max(0, credentials.files - (findCredentials(stored.map(({ path }) => path))?.files ?? 0));
