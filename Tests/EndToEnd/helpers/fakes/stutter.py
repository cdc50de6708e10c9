#!/usr/bin/python3
"""A disk that stalls: stutter.py MOUNT

Freezes the file system for 0.7 s of each second, until SIGTERM comes or for five minutes.
"""
import fcntl
import os
import signal
import sys

FIFREEZE = 0xC0045877
FITHAW = 0xC0045878


def main() -> None:
    signals = [signal.SIGTERM, signal.SIGINT, signal.SIGHUP]
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    root = os.open(sys.argv[1], os.O_RDONLY)
    for _ in range(300):
        fcntl.ioctl(root, FIFREEZE, 0)
        stop = signal.sigtimedwait(signals, 0.7)
        fcntl.ioctl(root, FITHAW, 0)
        if stop or signal.sigtimedwait(signals, 0.3):
            return


main()
