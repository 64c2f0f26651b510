/** Builds an image with AWS clients by other authors, from the programs of this machine and two packages. */
import { join } from 'node:path';
import { ROOT, type User } from '../journeys/shell.ts';

const JAVASCRIPT_PROBE = `
const STS = require('aws-sdk/clients/sts');
new STS({ endpoint: process.env.AWS_ENDPOINT_URL, maxRetries: 1 }).getCallerIdentity((error, identity) =>
  console.log(error ? String(error.originalError?.message ?? error) : identity.Arn));`;

/** Copies Python with boto3, without the models of other services, and the libraries of all programs. */
const COPY = `
import boto3, botocore, dateutil, jmespath, os, s3transfer, shutil, six, sys, sysconfig, urllib3
def copy(source, target, *without):
    shutil.copytree(source, target, ignore=shutil.ignore_patterns(*without))
library = "root/lib/python%d.%d" % sys.version_info[:2]
copy(sysconfig.get_path("stdlib"), library, "__pycache__", "*-packages", "test", "config-*", "idlelib", "ensurepip")
unused = set(next(os.walk(botocore.__path__[0] + "/data"))[1]) - {"s3", "sts"}
copy(botocore.__path__[0], "root/packages/botocore", *unused)
for package in (boto3, dateutil, jmespath, s3transfer, urllib3):
    copy(package.__path__[0], "root/packages/" + package.__name__)
shutil.copy(six.__file__, "root/packages")
os.mkdir("root/bin")
shutil.copy(sys.executable, "root/bin/python3")
shutil.copy(shutil.which("test"), "root/bin/test")`;

/** The last three variables would keep some clients from their role, unless the agent changes them. */
const VARIABLES = [
  'PYTHONHOME=/ PYTHONPATH=/packages LD_LIBRARY_PATH=/lib',
  'AWS_EC2_METADATA_DISABLED=true HTTP_PROXY=http://127.0.0.1:9 NO_PROXY=127.0.0.0/8,172.30.0.0/16',
];

export function buildClientImage(user: User, name: string): void {
  user.write('clients/probe.js', JAVASCRIPT_PROBE);
  user.write('clients/copy.py.txt', COPY);
  const run = (command: string): string => user.shell(command, { cwd: join(user.folder, 'clients') });
  run('npm install --prefix . --ignore-scripts --loglevel=error --no-audit --prefer-offline aws-sdk@2.1693.0');
  run('python3 -m pip install --quiet --target root/packages obstore==0.12.1');
  run(`${ROOT}/node_modules/.bin/esbuild probe.js --bundle --platform=node --log-level=error --outfile=root/probe.cjs`);
  run(`python3 copy.py.txt && cp ${process.execPath} root/bin/node && cp ${import.meta.dirname}/probe.py root/`);
  // Python can have its own libraries, which the loader finds only from the original files.
  const python = `$(python3 -c 'import glob, sys, sysconfig; print(sys.executable, *glob.glob(sysconfig.get_path("stdlib") + "/lib-dynload/*.so"))')`;
  const libraries = `ldd root/bin/node root/bin/test ${python} $(find root/packages -name '*.so') | grep -o '\\s/[^ ]*' | sort -u`;
  run(`for file in $(${libraries}); do cp -L $file root/lib/; done`);
  run(`cp -L --parents $(ldd root/bin/node | grep -o '/[^ ]*/ld-[^ ]*' | head -n 1) root/`);
  // object_store refuses to start without certificates, even for plain HTTP.
  run('cp -L --parents /etc/ssl/certs/ca-certificates.crt root/ && chmod -R a+rX root');
  run(`tar -C root -c . | docker import ${VARIABLES.map((one) => `--change 'ENV ${one}'`).join(' ')} - ${name}`);
}
