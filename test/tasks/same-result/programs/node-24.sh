# Node.js 24 uses io_uring.
# Traits: catches-signal
/mnt/programs/node24/node_modules/node/bin/node helpers/streams.cjs | hold | cksum
cksum copy.gz
