#!/usr/bin/python3
"""typist.py PROMPT ANSWERS COMMAND...: runs the command, and types the next line of ANSWERS each time that it has written the prompt.

It prints what the command writes, and ends with its status.
"""
import os
import subprocess
import sys

prompt, answers, command = sys.argv[1].encode(), sys.argv[2].splitlines(), sys.argv[3:]
with subprocess.Popen(["timeout", "800", *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0) as child:
    written, answered = b"", 0
    while piece := os.read(child.stdout.fileno(), 4096):
        written += piece
        if written.count(prompt) > answered:
            child.stdin.write(answers[min(answered, len(answers) - 1)].encode() + b"\n")
            answered += 1
sys.stdout.buffer.write(written.replace(b"\r", b""))
sys.exit(child.returncode)
