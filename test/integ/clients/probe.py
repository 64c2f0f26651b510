"""Asks three unconfigured AWS clients for their identity, and stores the results as NAME/report in the bucket."""
import json
import os
import signal
import subprocess
import sys
import time

# The first process of a container ignores signals without a handler. The imports below take seconds.
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
# The health check looks for this file, so that no interruption starts before the handler exists.
if sys.argv[2] == "service":
    open("/ready", "w").close()

import boto3
import botocore.config
import obstore.store

bucket, name = sys.argv[1:3]
# The image has a proxy that does not exist, and boto3 cannot exempt a range of addresses.
direct = botocore.config.Config(proxies={}, s3={"addressing_style": "path"})


def with_boto3():
    return boto3.client("sts", config=direct).get_caller_identity()["Arn"]


def with_javascript():
    return subprocess.run(["/bin/node", "/probe.cjs"], capture_output=True, text=True).stdout.strip()


def with_object_store():
    """It has no client for STS, but only the workload's role may write this object."""
    store = obstore.store.S3Store(bucket, client_options={"allow_http": True}, retry_config={"max_retries": 1})
    store.put(f"{name}/object", b"")
    return f"wrote {name}/object"


report = {}
for client, ask in {"boto3": with_boto3, "JavaScript v2": with_javascript, "object_store": with_object_store}.items():
    try:
        report[client] = ask()
    except Exception as error:
        report[client] = f"{type(error).__name__}: {error}"
print(report, flush=True)
boto3.client("s3", config=direct).put_object(Bucket=bucket, Key=f"{name}/report", Body=json.dumps(report))
while name == "service":
    time.sleep(60)
