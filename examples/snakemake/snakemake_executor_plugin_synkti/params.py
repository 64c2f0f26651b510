"""Finds the rules whose `params` a node would compute differently, and tells why.

A time or a random value differs in each evaluation of the Snakefile, which does no harm. A value from a local file or a
variable differs only by place, and a node would silently use a default instead. Four evaluations tell them apart:

    here      this process
    node      the trial, with only the files and variables of a node
    later     the trial again, in another time zone and with seeded random numbers
    local     the trial with all local files and variables, and with the same seed
"""

import re
import time
from typing import NamedTuple

from .node.inputs import constant_params


class ChangingParams(NamedTuple):
    """Each field has the names of rules."""

    by_place: list[str]
    by_time: list[str]


def distant_zone():
    """Returns a value of TZ that changes each field of the time of day, and in all but eight minutes of a day the date."""
    offset = time.localtime().tm_gmtoff
    shift = 23 * 3600 + 52 * 60 + 43
    # Python allows less than a day between a zone and UTC. In TZ, a positive offset is west of Greenwich.
    west = shift - offset if offset >= 0 else -shift - offset
    return f"FAR{'-' if west < 0 else '+'}{time.strftime('%H:%M:%S', time.gmtime(abs(west)))}"


def depends_on_place(here, local, node, later):
    """Compares word by word, because one value can have both a time and the name of the user."""
    values = [re.split(r"([^\W_]+)", value) for value in (here, local, node, later)]
    if len({len(words) for words in values}) > 1:
        return len(values[0]) == len(values[1]) != len(values[2]) == len(values[3])
    return any(a == b != c == d for a, b, c, d in zip(*values))


def find_changing_params(rules, node, later, local):
    """`node` is what the trial has seen. `later` and `local` each run another trial, which takes seconds."""
    here = {rule.name: constant_params(rule) for rule in rules if rule.name in node.get("params", {})}
    differing = {name for name, values in here.items() if values != node["params"][name]}
    if not differing and not any(any(node["details"][name]) for name in here):
        return ChangingParams([], [])
    again = later() or node
    at_home = local() if differing else {}

    def is_local(name):
        lists = [here[name], *(seen.get("params", {}).get(name) for seen in (at_home, node, again))]
        # Without all evaluations, nothing shows that the difference is harmless.
        if None in lists or len({len(values) for values in lists}) > 1:
            return True
        return any(depends_on_place(*values) for values in zip(*lists))

    by_place = set(filter(is_local, differing))
    unsteady = {name for name in here if node["details"][name] != again["details"].get(name)}
    return ChangingParams(sorted(by_place), sorted((differing | unsteady) - by_place))
