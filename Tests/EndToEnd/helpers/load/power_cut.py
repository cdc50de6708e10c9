#!/usr/bin/python3
"""Cuts the power of hosts under load and checks what is left: power_cut.py KVNODE CLUSTER HOSTS COPIES ROUNDS

CLUSTER is the directory of a prepared cluster, in which all that host N stores lies on the images in mnt/nodeN. See cut_disk.py.

Ends with 0 if nothing was lost, 3 if something was, so that a control can tell this from other trouble.
"""
import glob
import os
import random
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../fakes"))

from cut_disk import cut
from history import History, Load, verify
from prepared import Host, await_copies, start, wait_for

ACKNOWLEDGED_A_ROUND = 20
LOST = 3


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def mount_points(nodes):
    return [image.removesuffix(".img") for node in nodes for image in glob.glob("%s/mnt/node%d/*.img" % (node.directory, node.number))]


def mount_again(path):
    run("umount", path)
    # While another process has the old device open, it may still write to the image.
    wait_for(lambda: run("losetup", "--associated", path + ".img"))
    run("mount", "-t", "ext4", "-o", "loop,noinit_itable", path + ".img", path)


def main():
    binary, directory = sys.argv[1:3]
    count, copies, rounds = map(int, sys.argv[3:6])
    seed = random.SystemRandom().randrange(1 << 30)
    generator = random.Random(seed)
    print("seed %d" % seed, flush=True)
    nodes = [Host(binary, directory, number) for number in range(1, count + 1)]
    hosts = [node.host for node in nodes]
    start(nodes)
    history = History(copies)
    load = Load(history, hosts, writers=6, readers=1, seed=seed)
    rounds_done = leftovers = 0
    while rounds_done < rounds and not history.violations:
        # Mostly all, since a host that keeps its power hides what the others lose.
        victims = generator.sample(nodes, generator.randint(1, count)) if rounds_done % 3 == 2 else nodes
        paths = mount_points(victims)
        wanted = history.acknowledged + ACKNOWLEDGED_A_ROUND
        load.resume()
        wait_for(lambda: history.acknowledged < wanted and "too few writes succeed")
        time.sleep(generator.uniform(0, 0.4))
        for path in paths:
            cut(path)
        load.pause()
        for node in victims:
            node.kill()
        for node in victims:
            node.await_end()
        for node in set(nodes) - set(victims):
            node.await_orphans()
        for path in paths:
            mount_again(path)
        leftovers += start(victims)
        verify(history, hosts, generator, set(history.settled))
        rounds_done += 1
    if not history.violations:
        await_copies(history, nodes)
    print("rounds=%d acknowledged=%d failed=%d read=%d late=%d leftovers=%d violations=%d" % (
        rounds_done, history.acknowledged, history.failed, history.read, history.late, leftovers, len(history.violations)))
    for violation in history.violations[:10]:
        print("violation:", violation)
    sys.stdout.flush()
    # The next test needs the port.
    for node in nodes:
        node.kill()
        node.await_end()
    os._exit(LOST if history.violations else 0)


main()
