"""The parts of the Executor. docs/design/executor.md explains how they work together."""
