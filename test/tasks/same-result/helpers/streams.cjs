// Compresses lines in the thread pool of Node.js, and writes them to a file and to the standard output.
const { createWriteStream } = require('node:fs');
const { Readable } = require('node:stream');
const { createGzip } = require('node:zlib');

function* lines() {
  for (let block = 0; block < 300; block++) {
    yield Array.from({ length: 1000 }, (_, index) => Math.sin(block * 1000 + index)).join('\n');
  }
}
const compressed = Readable.from(lines()).pipe(createGzip({ level: 1 }));
compressed.pipe(createWriteStream('copy.gz'));
compressed.pipe(process.stdout);
