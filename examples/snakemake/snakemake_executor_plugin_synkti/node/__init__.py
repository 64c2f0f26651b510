"""The programs that run on a node. The executor sends them with the workflow, because nodes do not install it."""
