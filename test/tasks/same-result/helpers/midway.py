"""Lets a Python program report that it is busy, and learn of its release."""
import os
import time


def is_released():
    open(os.environ["BUSY"], "w").close()
    return os.path.exists(os.environ["RELEASED"])


def midway():
    while not is_released():
        time.sleep(0.05)
