/** A new user rehearses an ordinary web server, which listens on all addresses. It needs no package registry. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, checkReport, journey, REHEARSED } from './shell.ts';

const SERVER = `const fs = require('node:fs');
const http = require('node:http');

const { SYNKTI_SLOT, GREETING, DATABASE_URL, API_KEY } = process.env;
let served = false;
const server = http.createServer({ keepAliveTimeout: 75_000 }, (request, response) => {
  if (!served) fs.appendFileSync('served.txt', [SYNKTI_SLOT, GREETING, DATABASE_URL].join(' ') + '\\n');
  served = true;
  response.end('hello\\n');
});
server.listen(process.env.PORT ?? 3000);
`;

await journey(async (user) => {
  user.install();
  user.write('server.js', SERVER);
  user.write('.env', 'DATABASE_URL=postgres://localhost/shop\nPORT=3000\n');
  Object.assign(user.environment, { GREETING: 'hello', API_KEY: 'not passed' });

  const rehearse = 'npx --no-install synkti rehearse --interrupt 1@1s --health /';
  const own = user.shell(`${rehearse} --workload "node server.js" --env GREETING --env-file .env`, REHEARSED);
  checkReport('a server that listens on all addresses', own);
  check(
    /variables of your shell:[^.]*\bAPI_KEY\b/.test(own),
    'the output names the variables that were not passed',
    own,
  );
  const served = new Set(readFileSync(join(user.folder, 'served.txt'), 'utf8').trim().split('\n'));
  const expected = Array.from({ length: 6 }, (_, slot) => `${slot} hello postgres://localhost/shop`);
  check(
    expected.every((line) => served.has(line)),
    'every node serves, with the variables',
    [...served].join('\n'),
  );

  user.write('fixed.js', SERVER.replace('process.env.PORT ?? 3000', '3000'));
  const fixed = user.shell(`${rehearse} --workload "node fixed.js"`, { codes: [2] });
  check(/fixed port 3000.*node fixed\.js.*fixed\.js, line 11/.test(fixed), 'a fixed port is explained', fixed);

  const isolate = `${rehearse} --workload "node fixed.js" --port 3000 --isolate`;
  if (spawnSync('unshare', ['--user', '--map-root-user', '--net', 'ip', 'link', 'set', 'lo', 'up']).status === 0) {
    const isolated = user.shell(isolate, REHEARSED);
    checkReport('a server with a fixed port and --isolate', isolated);
  } else {
    const refused = user.shell(isolate, { codes: [2] });
    check(refused.includes('--isolate needs Linux'), '--isolate explains the missing network namespaces', refused);
  }
});
