# Node.js continues a chain of digests from a file that it replaces at each step.
# Traits: quick continues resumes catches-signal
cat > main.cjs <<'END'
const fs = require('node:fs');
const { STATE, BUSY, RELEASED } = process.env;
const path = `${STATE}/chain.json`;
let { step, digest } = fs.existsSync(path) ? JSON.parse(fs.readFileSync(path, 'utf8')) : { step: 0, digest: '' };
console.error(`resumes at ${step}`);
const timer = setInterval(() => {
  if (step >= 20) fs.writeFileSync(BUSY, '');
  if (step < 20 || fs.existsSync(RELEASED)) {
    digest = require('node:crypto').createHash('sha256').update(`${digest} ${step++}`).digest('hex');
  }
  fs.writeFileSync(`${path}.new`, JSON.stringify({ step, digest }));
  fs.renameSync(`${path}.new`, path);
  if (step < 40) return;
  clearInterval(timer);
  console.log(digest);
}, 20);
END
node main.cjs
