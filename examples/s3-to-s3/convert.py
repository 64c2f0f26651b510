"""Converts the CSV files under an S3 prefix to JSON Lines, and is safe to run again. See docs/s3-to-s3.md.

    synkti run convert.py s3://my-data/orders/ s3://my-results/orders/
"""

import argparse
import csv
import hashlib
import json
import os
import tempfile
from pathlib import Path

import boto3
from botocore.exceptions import ClientError

INPUT_SUFFIX, OUTPUT_SUFFIX = ".csv", ".jsonl"
s3 = boto3.client("s3")


def process(source: Path, target: Path) -> None:
    """Replace this function with your own processing."""
    with source.open(newline="", encoding="utf-8-sig") as rows, target.open("w") as lines:
        for row in csv.DictReader(rows):
            print(json.dumps(row), file=lines)


def is_up_to_date(bucket: str, key: str, source_etag: str) -> bool:
    try:
        return s3.head_object(Bucket=bucket, Key=key)["Metadata"].get("source-etag") == source_etag
    except ClientError as error:
        if error.response["Error"]["Code"] == "404":
            return False
        raise


def location(url: str) -> tuple[str, str]:
    if not url.startswith("s3://"):
        raise argparse.ArgumentTypeError(f"expected s3://bucket/prefix, not {url}")
    bucket, _, prefix = url.removeprefix("s3://").partition("/")
    return bucket, prefix and prefix.removesuffix("/") + "/"


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("source", type=location)
    parser.add_argument("target", type=location)
    parser.add_argument("--shards", type=int, default=1, help="the number of tasks in the array")
    options = parser.parse_args()
    (in_bucket, in_prefix), (out_bucket, out_prefix) = options.source, options.target
    shard = int(os.environ.get("SYNKTI_ARRAY_INDEX", 0))
    if shard >= options.shards or (options.shards > 1 and "SYNKTI_ARRAY_INDEX" not in os.environ):
        parser.error("--shards must match the size of the array, as in --array 0-3 with --shards 4")

    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=in_bucket, Prefix=in_prefix)
    files = {one["Key"]: one["ETag"] for page in pages for one in page.get("Contents", [])}
    keys = [key for key in files if key.endswith(INPUT_SUFFIX)]
    if not keys:
        parser.error(f"found no {INPUT_SUFFIX} files under s3://{in_bucket}/{in_prefix}")

    counts = {"converted": 0, "skipped": 0}
    for key in keys:
        # Hashing the key keeps each file in the same shard, even if other files are added later.
        if int(hashlib.sha256(key.encode()).hexdigest(), 16) % options.shards != shard:
            continue
        out_key = out_prefix + key.removeprefix(in_prefix).removesuffix(INPUT_SUFFIX) + OUTPUT_SUFFIX
        etag = files[key].strip('"')
        if is_up_to_date(out_bucket, out_key, etag):
            counts["skipped"] += 1
            continue
        print(f"Converting {key}", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            source, target = Path(folder, f"input{INPUT_SUFFIX}"), Path(folder, f"output{OUTPUT_SUFFIX}")
            s3.download_file(in_bucket, key, str(source))
            process(source, target)
            s3.upload_file(str(target), out_bucket, out_key, ExtraArgs={"Metadata": {"source-etag": etag}})
        counts["converted"] += 1
    # Synkti records a last line of JSON as the task's result.
    print(json.dumps(counts))


if __name__ == "__main__":
    main()
