#!/usr/bin/python3
"""Keeps a node's port open while the node restarts, as kvnode.socket does.

usage: socket_unit.py hold PATH ADDRESS PORT
       socket_unit.py run PATH COMMAND...

    hold   listens on the port until it is killed, and passes the socket to each client of the Unix socket PATH
    run    fetches that socket, and executes the command with it, as sd_listen_fds(3) describes
"""

import os
import socket
import sys

BACKLOG = 4096
FIRST_PASSED_DESCRIPTOR = 3


def hold(path: str, address: str, port: int) -> None:
    listener = socket.create_server((address, port), backlog=BACKLOG)
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    control = socket.create_server(f"{path}.new", family=socket.AF_UNIX)
    # PATH appears only once it accepts connections.
    os.rename(f"{path}.new", path)
    while True:
        connection, _ = control.accept()
        with connection:
            socket.send_fds(connection, [b"\0"], [listener.fileno()])


def run(path: str, command: list[str]) -> None:
    with socket.socket(socket.AF_UNIX) as control:
        control.connect(path)
        _, (descriptor,), _, _ = socket.recv_fds(control, 1, 1)
    if descriptor != FIRST_PASSED_DESCRIPTOR:
        os.dup2(descriptor, FIRST_PASSED_DESCRIPTOR)
        os.close(descriptor)
    os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS="1", LISTEN_FDNAMES="client")
    os.execvp(command[0], command)


def main() -> None:
    match sys.argv[1:]:
        case ["hold", path, address, port]:
            hold(path, address, int(port))
        case ["run", path, *command] if command:
            run(path, command)
        case _:
            sys.exit(__doc__)


main()
