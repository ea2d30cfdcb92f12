"""A stand-in for Ceph's library. The variable CEPH says what is wrong with the cluster."""
import errno
import json
import os
import threading

FAULT = os.environ["CEPH"]


class Error(Exception):
    pass


class Rados:
    def __init__(self, conffile: str) -> None:
        self.stop_questions = 0

    def connect(self) -> None:
        os.set_blocking(2, False)  # as the real library does
        if FAULT == "no key":
            raise Error("no keyring")
        if FAULT == "no quorum":
            threading.Event().wait()

    def mon_command(self, text: str, _: bytes) -> tuple[int, bytes, str]:
        command = json.loads(text)
        if command["prefix"] == "mon ok-to-stop":
            return -errno.EBUSY, b"{}", "not enough\nmonitors"
        if command["prefix"] == "mds ok-to-stop":
            return -errno.EACCES, b"", "access denied"
        if command["prefix"] == "osd dump":
            return 0, b"x" * 1_000_000, ""
        return 0, text.encode(), ""

    def mgr_command(self, text: str, _: bytes) -> tuple[int, bytes, str]:
        if "safe-to-destroy" in text:
            return (0, b'{"safe_to_destroy":[]}', "") if "format" in text else (-errno.EBUSY, b"", "it has data")
        if FAULT == "no manager":
            threading.Event().wait()
        self.stop_questions += 1
        return (-errno.EAGAIN if self.stop_questions == 1 else 0), b"", ""
