"""Calls STS with one unconfigured boto3 client until it is stopped, and appends each result to the file in REPORT."""
import json
import os
import time

import boto3

session = boto3.Session()
client = None
while True:
    line = {"pid": os.getpid(), "parent": os.getppid(), "host": os.uname().nodename, "region": session.region_name}
    try:
        client = client or session.client("sts")
        line["arn"] = client.get_caller_identity()["Arn"]
        line["key"] = session.get_credentials().get_frozen_credentials().access_key
    except Exception as error:
        line["error"] = f"{type(error).__name__}: {error}"
    with open(os.environ["REPORT"], "a") as report:
        report.write(json.dumps({**line, "ms": time.time() * 1000}) + "\n")
    time.sleep(float(os.environ["PAUSE"]))
