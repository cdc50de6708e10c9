#!/usr/bin/python3
"""Kills nodes at random moments under load and checks what is left: crash.py KVNODE CLUSTER HOSTS COPIES KILLS [SEED]

CLUSTER is the directory of a prepared cluster. A round is a little load, some kills, a restart, and a look at everything that
was touched. In the end each value must have all its copies.
"""
import os
import random
import sys
import time

from history import History, Load, verify
from prepared import Host, await_copies, await_empty_staging, start

ROUND_SECONDS_MAX = 0.2


def strike(nodes, generator):
    """Kills one node, two or all, not at the same moment."""
    victims = generator.sample(nodes, min(len(nodes), generator.choice((1, 1, 1, 1, 2, 2, len(nodes)))))
    for node in victims:
        node.kill()
        time.sleep(generator.uniform(0, 0.005))
    for node in victims:
        node.await_end()
    return victims


def main():
    binary, directory = sys.argv[1:3]
    count, copies, kills_wanted = map(int, sys.argv[3:6])
    seed = int(sys.argv[6]) if len(sys.argv) > 6 else random.SystemRandom().randrange(1 << 30)
    print("seed %d" % seed, flush=True)
    generator = random.Random(seed)
    nodes = [Host(binary, directory, number) for number in range(1, count + 1)]
    hosts = [node.host for node in nodes]
    start(nodes)
    history = History(copies)
    load = Load(history, hosts, seed=seed)
    kills = leftovers = 0
    while kills < kills_wanted and not history.violations:
        load.resume()
        time.sleep(generator.uniform(0.005, ROUND_SECONDS_MAX * copies))
        victims = strike(nodes, generator)
        kills += len(victims)
        load.pause()
        survivors = [node for node in nodes if node not in victims]
        for node in survivors:
            node.await_orphans()
        # Not always, since a read settles what the restart would otherwise meet.
        if 2 * len(victims) < copies and generator.random() < 0.5:
            verify(history, [node.host for node in survivors], generator, set(history.touched))
        leftovers += start(victims)
        if copies == 1:
            await_empty_staging(nodes)
        verify(history, hosts, generator)
    verify(history, hosts, generator, set(history.settled))
    if not history.violations:
        await_copies(history, nodes)
    print("kills=%d acknowledged=%d failed=%d read=%d late=%d leftovers=%d violations=%d" % (
        kills, history.acknowledged, history.failed, history.read, history.late, leftovers, len(history.violations)))
    for violation in history.violations[:20]:
        print("violation:", violation)
    sys.stdout.flush()
    # Without waiting for the threads; the nodes die with this process.
    os._exit(1 if history.violations else 0)


main()
