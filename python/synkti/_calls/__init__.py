"""The parts of the Executor. docs/design/tasks.md#how-the-executor-works explains how they work together."""
