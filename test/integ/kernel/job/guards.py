"""Prints who the task is, and what it can reach on its node."""
import errno
import json
import os
import socket
import subprocess


def output_of(command):
    return subprocess.run(command, shell=True, check=True, text=True, stdout=subprocess.PIPE).stdout.strip()


with socket.socket() as connection:
    # In this machine's network, only the emulator has this address.
    metadata = errno.errorcode.get(connection.connect_ex(("169.254.169.254", 80)), "connected")

print("FACTS", json.dumps({
    "kernel": os.uname().release,
    "user": os.getuid(),
    "capabilities": int(output_of("grep CapEff /proc/self/status").split()[1], 16),
    "fileSystem": output_of("stat --file-system --format %T ."),
    "routes": [route["dst"] for route in json.loads(output_of("ip -json route"))],
    "metadata": metadata,
    "role": output_of("aws sts get-caller-identity --query Arn --output text"),
}))
