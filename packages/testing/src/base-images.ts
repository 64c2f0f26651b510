/** Base images with the programs of this computer, so that Dockerfiles can be built without a registry. */
import { execFileSync } from 'node:child_process';
import { dirname, resolve } from 'node:path';

const output = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { encoding: 'utf8' }).trim();

/** The loader finds libraries outside its standard folders only through its cache. */
const librariesOf = (files: readonly string[]): string[] => [
  '/etc/ld.so.cache',
  ...[...output('ldd', ...files).matchAll(/(\/\S+) \(0x/g)].map(([, path = '']) => resolve(path)),
];

/** Creates an image from files and folders, which keep their paths. */
function importFiles(image: string, files: readonly string[], path: string): void {
  // CI unpacks nginx below /tmp, where a container's tmpfs would hide it.
  const moves = '--transform "s,^.*/nginx$,usr/sbin/nginx,"';
  const tar = `tar -ch ${moves} --hard-dereference --exclude=test --exclude="*.opt-[12].pyc" --exclude="*.a" --files-from=-`;
  const script = `set -o pipefail; ${tar} | docker import --change "ENV PATH=$2" - "$1"`;
  execFileSync('bash', ['-c', script, 'bash', image, path], { input: [...new Set(files)].join('\n'), stdio: 'pipe' });
}

/** Prints the interpreter, followed by its standard library and the packages that the example needs. */
const PYTHON_FILES = `
import glob, importlib.metadata as m, os, sys, sysconfig
print(sys.executable)
files = [p for p in glob.glob(sysconfig.get_path("stdlib") + "/*") if not p.endswith("-packages")]
for name in "pip boto3 botocore s3transfer jmespath python-dateutil urllib3 six".split():
    package = m.distribution(name)
    files += {str(package.locate_file(f.parts[0])) for f in package.files if f.parts[0] not in ("..", "__pycache__")}
print(*filter(os.path.exists, files), sep="\\n")
`;

/** An image with `python3`, pip, and boto3. `pip install boto3` then needs no network. */
export function pythonImage(image: string): void {
  const [python = '', ...files] = output('python3', '-c', PYTHON_FILES).split('\n');
  const folders = files.filter((file) => file.endsWith('/lib-dynload'));
  const modules = output('find', ...folders, '-name', '*.so').split('\n');
  importFiles(image, [python, ...files, ...librariesOf([python, ...modules])], dirname(python));
}

/** An image with the `nginx` of the PATH. */
export function nginxImage(image: string): void {
  const nginx = output('sh', '-c', 'command -v nginx');
  importFiles(image, [nginx, ...librariesOf([nginx])], '/usr/sbin');
}

/** An image with the running Node.js, and with `/bin/sh`. */
export function nodeImage(image: string): void {
  const programs = [process.execPath, '/bin/sh'];
  importFiles(image, [...programs, ...librariesOf(programs)], dirname(process.execPath));
}
