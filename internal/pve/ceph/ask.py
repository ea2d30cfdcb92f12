"""Asks Ceph several questions at once. Arguments: SECONDS QUESTION..., as ask.go describes."""
import errno
import json
import os
import re
import sys
import threading
import time
from collections.abc import Callable

import rados

CONNECT_SECONDS = 10
LATE = 124
OF_MANAGER = ("osd ok-to-stop", "osd safe-to-destroy", "pg dump")


class Question:
    def __init__(self, text: str, seconds: int) -> None:
        self.command = json.loads(text)
        self.name: str = self.command.pop("name", "")
        self.keep: str = self.command.pop("keep", "")
        if "ids" not in self.command:  # Otherwise the status is the answer, and a format may hide a refusal.
            self.command["format"] = "json"
        self.answer = (LATE, f"no response within {seconds} s")

    def ask(self, cluster: rados.Rados) -> None:
        prefix = self.command["prefix"]
        send = cluster.mgr_command if prefix in OF_MANAGER else cluster.mon_command
        while True:
            status, output, reason = send(json.dumps(self.command), b"")
            text = output.decode(errors="replace")
            if status != 0:
                text = "Error %s: %s" % (errno.errorcode.get(-status), " ".join(reason.split()))
            elif self.keep:
                text = "\n".join(re.findall(self.keep, text))
            self.answer = (-status, text)
            # A manager that has just taken over knows no placement group yet.
            if status != -errno.EAGAIN or prefix != "osd ok-to-stop":
                return
            time.sleep(1)


def start_thread(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments)
    thread.start()
    return thread


def ask_all(questions: list[Question], connected: threading.Event) -> None:
    try:
        cluster = rados.Rados(conffile="")
        cluster.connect()
    except rados.Error as error:
        for question in questions:
            question.answer = (1, str(error))
        return
    finally:
        connected.set()
    for thread in [start_thread(question.ask, cluster) for question in questions]:
        thread.join()


def main() -> None:
    # The library makes standard error non-blocking. On a shared pipe, that would cut long answers.
    errors = os.dup(2)
    os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
    seconds = int(sys.argv[1])
    questions = [Question(text, seconds) for text in sys.argv[2:]]
    deadline = time.monotonic() + seconds
    connected = threading.Event()
    asking = start_thread(ask_all, questions, connected)
    if connected.wait(min(CONNECT_SECONDS, seconds)):
        asking.join(deadline - time.monotonic())
    exit_status = 0
    for question in questions:
        status, text = question.answer if connected.is_set() else (1, "timed out while connecting to the monitors")
        if question.name:
            print(f"\n#{question.name} {status}\n{text}")
        elif status == 0:
            print(text)
        else:
            os.write(errors, f"{text}\n".encode())
            exit_status = status
    sys.stdout.flush()
    os._exit(exit_status)  # An orderly end would wait for the late answers.


main()
