"""Takes hosts out of a cluster's list and puts them back while clients store small values, one copy each: no host is down, so
every PUT must be done, and no answer may leave that open.

usage: shrinking.py BINARY DIRECTORY CHANGES
"""
import http.client
import random
import sys
import threading

from cluster import PORT, Node
from moving import PAUSE_SECONDS, await_layout

HOSTS = (1, 2, 3, 4)
STAYING_HOSTS = (1, 2)
CLIENTS = 6
VALUE_BYTES = 500
# A node that a busy machine keeps waiting must not be taken for one that is down.
SETTINGS = ("[Limits]", "ConnectTimeout=60s", "HeaderTimeout=60s")


class Patience:
    """Each change is waited for, whatever the clients were told."""
    faults = ()


class Load:
    """Clients that each store one new value after the other, through whichever host."""

    def __init__(self):
        self.faults = []
        self.stored = []
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.store, args=(number,)) for number in range(CLIENTS)]

    def start(self):
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.done.set()
        for thread in self.threads:
            thread.join()

    def store(self, client):
        chooser = random.Random(client)
        number = 0
        while not self.done.wait(PAUSE_SECONDS):
            number += 1
            key = "c%d-%d" % (client, number)
            host = chooser.choice(HOSTS)
            connection = http.client.HTTPConnection("127.0.0.%d" % host, PORT, timeout=120)
            try:
                connection.request("PUT", "/" + key, body=b"x" * VALUE_BYTES)
                answer = connection.getresponse()
                content = answer.read()
            finally:
                connection.close()
            # If the layout changed during the PUT, the node cannot tell whether there was a value before.
            if answer.status in (200, 201):
                self.stored.append(key)
            else:
                self.faults.append("PUT %s through node%d: %d %s" % (key, host, answer.status, content))


def main():
    binary, directory, changes = sys.argv[1], sys.argv[2], int(sys.argv[3])
    nodes = {number: Node(binary, directory, number, len(HOSTS), SETTINGS) for number in HOSTS}
    for node in nodes.values():
        node.start()
    for node in nodes.values():
        node.await_service()
    load = Load()
    version = await_layout(nodes.values(), Patience, 0)
    load.start()
    try:
        for change in range(changes):
            listed = STAYING_HOSTS if change % 2 == 0 else HOSTS
            for node in nodes.values():
                node.list(listed)
                node.reload()
            version = await_layout([nodes[number] for number in listed], Patience, version)
    finally:
        load.stop()
    print("%d values stored" % len(load.stored))
    if load.faults:
        raise SystemExit("\n".join(load.faults[:20]))


if __name__ == "__main__":
    main()
