# A server of PostgreSQL is in the middle of a transaction and of a result.
PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH
export PGDATA=$PWD/database PGHOST=$(mktemp -d) PGDATABASE=postgres
initdb --no-sync --auth trust > tools.log
postgres -k "$PGHOST" -c listen_addresses= -c fsync=off -c shared_buffers=8MB 2> tools.log &
until pg_isready --quiet; do sleep 0.1; done
# After SIGTERM, the server waits for its clients. With this handler, the client gets SIGTERM at the same time.
client() { perl -e '$SIG{TERM} = sub { kill TERM => $pid }; $pid = fork or exec @ARGV; wait; exit $? >> 8' psql "$@"; }
client --quiet --single-transaction -c 'create table numbers as select generate_series(1, 200000) as n' \
  -c 'copy numbers to stdout' | hold | cksum
psql -c 'select sum(n) from numbers'
kill -INT $!
wait
rm -r "$PGHOST"
