"""Runs the tests of executors that come with this Python on the local cluster. It needs the module `test`."""

import functools
import sys
import unittest

import synkti

try:
    from test.test_concurrent_futures import executor, test_as_completed, test_shutdown, test_wait, util
except ImportError:
    # In early releases of Python 3.11, these are one module.
    from test import test_concurrent_futures

    executor = test_as_completed = test_shutdown = test_wait = util = test_concurrent_futures

LEFT_OUT = {
    "test_interpreter_shutdown": "imports the class from concurrent.futures",
    "test_submit_after_interpreter_shutdown": "imports the class from concurrent.futures",
    "test_hang_gh83386": "imports the class from concurrent.futures",
    "test_hang_gh94440": "assumes short waits",
    "test_cancel_futures": "assumes that calls start within a short wait",
    "test_map_timeout": "assumes short waits",
    "test_timeout": "assumes short waits",
    "test_first_completed": "assumes short waits",
    "test_first_exception": "assumes short waits",
    "test_first_exception_some_already_complete": "assumes short waits",
}


class OnSynkti(util.ExecutorMixin):
    executor_type = staticmethod(functools.partial(synkti.Executor, local=True))


suite = unittest.TestSuite()
for tests in (executor.ExecutorTest, test_wait.WaitTests, test_as_completed.AsCompletedTests, test_shutdown.ExecutorShutdownTest):
    case = type(tests.__name__, (OnSynkti, tests, unittest.TestCase), {})
    names = unittest.defaultTestLoader.getTestCaseNames(case)
    suite.addTests(case(name) for name in names if name not in LEFT_OUT or "--all" in sys.argv)
sys.exit(not unittest.TextTestRunner(verbosity=2).run(suite).wasSuccessful())
