# The profile with which Snakemake runs its jobs as tasks: see docs/snakemake.md.
# Flags and the workflow's own profile take precedence over these values.
__use_yte__: true
__definitions__:
  - import os
  - import boto3

executor: synkti
# Snakemake resolves this path against the profile's folder, so both are of the same release.
synkti-program: ../../dist/synkti.mjs
default-storage-provider: s3
# The S3 plugin would otherwise assume us-east-1.
storage-s3-region: ?os.environ.get("AWS_REGION") or boto3.Session().region_name
jobs: 500
max-jobs-per-timespan: 500/1s
# The nodes decide what fits, so Snakemake's slow solver has nothing to improve.
scheduler: greedy
seconds-between-status-checks: 3
