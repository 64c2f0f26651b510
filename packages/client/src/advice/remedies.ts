/**
 * The table of all advice that users can paste. Each row belongs to one place in the source, and says what its command does.
 *
 * The compiler demands a row for advice with `commands` or `changes`, and a scenario in test/advice for each row. That
 * scenario follows the advice, and compares the result with a plain run. If advice can't pass such a test, leave out the command.
 */
export const REMEDIES = {
  // Packages
  'active-for-imports': 'uses the active environment, which has an unlisted module',
  'active-for-versions': 'uses the active environment, which has other versions',
  'active-after-error': 'uses the active environment after an error that a changed library may have caused',
  'active-after-installation': 'uses the active environment after the listed packages could not be installed',
  'active-for-submodule': 'uses the active environment, whose version of a package has the missing module',
  'active-for-program': 'uses the active environment, which has the missing program',
  'add-imports': 'adds the packages, extras, or groups that have unlisted modules',
  'add-listed-beside': 'adds the packages of the dependency file beside the script',
  'build-own-package': "installs the project's own package, whose build creates the missing module",
  'all-members': 'installs all members of a uv workspace',
  'export-packages': 'exports the packages of pixi, Pipenv, or PDM',
  'update-lock': 'updates the lock file of uv or Poetry',
  'expected-python': 'adds the Python that the project expects',
  'python-with-wheels': 'adds a Python for which the listed packages have wheels',
  // Programs
  'add-language': 'adds R or Rust before a run',
  'add-program': 'adds the package of the missing program',
  'add-node': 'adds Node.js for a setup that needs it',
  'node-setup': 'installs the packages of package.json',
  'own-program': 'starts a file of the project by its path',
  'own-package': 'sends or installs the package that has the missing program',
  // Files
  'send-packages-above': 'sends the folder above, which has the dependency file',
  'send-requirement-above': 'sends the folder above, which has a local requirement',
  'send-script-above': 'sends the folder above, which has the script',
  'send-results-above': 'sends the folder above, to which the results of another task belong',
  'send-argument-above': 'sends the folder above, which has a file of the command or the code',
  'send-ignored-input': 'sends ignored data that the code names',
  'send-dotenv': 'sends the .env file that the code loads',
  'answer-miss': 'sends the input that the task has missed, or goes without an old result',
  'send-only-inputs': 'leaves out the data that the program rewrites',
  'python-path': "puts the folder of the user's own module on PYTHONPATH",
  // Git
  'send-repository': 'sends the repository',
  'send-repository-root': 'sends the root of the repository, which --git needs',
  'fetch-submodules': 'fetches empty submodules',
  'fetch-large-files': 'fetches the files of Git LFS',
  // Variables and resources
  'pass-variables': 'passes the variables that the code reads',
  'pass-native-variables': 'passes the variables with which native code calculates differently',
  'pass-secret': 'stores and passes the credential that the code reads',
  'secret-for-dotenv': 'stores a credential of the .env that the code loads',
  'pass-missing-variable': 'passes the variable that a library has read, or that the error names',
  'secret-for-env': 'stores the credential of --env, and passes it as a secret',
  'expand-in-shell': 'lets a shell put the value of a sweep into a longer argument',
  'pass-time-zone': 'passes the time zone of this machine',
  'more-memory': 'doubles the memory',
  // Other tasks
  'show-newer-work': 'shows the task that has continued another one',
  'continue-newer-work': 'continues the newest task in place of an older one',
  'cancel-successors': 'cancels the tasks that wait for an old ID',
  'repeat-outdated-steps': 'repeats the steps whose results are outdated',
  'repeat-carried-tasks': 'repeats carried tasks whose results are outdated',
  'restart-followers': 'restarts the tasks that would not wait for a retry',
} as const;

export type Remedy = keyof typeof REMEDIES;
