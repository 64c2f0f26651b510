# Streams of Node.js 20.
# Traits: continues catches-signal
node --version | grep '^v20'
node helpers/streams.cjs | hold | cksum
cksum copy.gz
