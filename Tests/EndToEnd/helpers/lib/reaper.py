#!/usr/bin/python3
"""Runs a command and adopts the processes that it orphans: reaper.py COMMAND...

The shell's `time` counts only processes that have been waited for. Nodes that a fake ssh has started, and booted machines, outlive
their parents, so their processor time would be missing from the cost of a suite.
"""

import ctypes
import os
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36


def main(command: list[str]) -> int:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # Python ignores these signals, and the command would inherit that.
    child = os.posix_spawnp(command[0], command, os.environ, setsigdef=[signal.SIGPIPE, signal.SIGXFSZ])
    # `timeout` signals the whole process group. This process stays until the command has cleaned up.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    while True:
        ended, status = os.wait()
        if ended == child:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
