"""Uploads a directory to S3. Usage: python upload.py DIRECTORY s3://BUCKET/PREFIX"""

import sys
from pathlib import Path

import boto3

folder, url = sys.argv[1:]
bucket, _, prefix = url.removeprefix("s3://").partition("/")
files = sorted(path for path in Path(folder).rglob("*") if path.is_file())
if not files:
    sys.exit(f"There are no files in {folder}.")
s3 = boto3.client("s3")
for path in files:
    key = Path(prefix, path.relative_to(folder)).as_posix()
    s3.upload_file(str(path), bucket, key)
    print(f"Uploaded s3://{bucket}/{key}")
