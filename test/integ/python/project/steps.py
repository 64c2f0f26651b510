"""The notice keeps the checkpoint of a call, so the first steps come from the first node."""

import os

import synkti
from faults import OPTIONS, meet


class Nodes(list):
    pass


def train():
    nodes = synkti.checkpoint.load(Nodes())
    while len(nodes) < 6:
        if len(nodes) == 3:
            meet("steps")
        nodes.append(os.environ["SYNKTI_INSTANCE_ID"])
        synkti.checkpoint.save(nodes)
    return nodes


with synkti.Executor(checkpoint=True, **OPTIONS) as executor:
    nodes = executor.submit(train).result()
assert type(nodes) is Nodes and nodes[0] == nodes[2] != nodes[3] == nodes[5], nodes
assert synkti.task(executor.id).cost > 0
