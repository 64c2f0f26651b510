# A shell with job control goes on without a job that it sees stopped.
# Traits: quick continues
set -m +e
sh -c 'midway; echo worked'
echo "exit code $?"
