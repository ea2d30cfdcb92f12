package machine

import (
	"errors"
	"io"
	"syscall"
)

// cannotWrite hears that the process could not write. A pipe that nobody reads ends it by SIGPIPE. Any other failure of its
// standard output is remembered: most programs learn of it only when they flush their buffers at the end.
func (p *process) cannotWrite(err error, output bool) {
	var no syscall.Errno
	switch {
	case errors.Is(err, syscall.EPIPE):
		if !p.isApt() { // apt ignores it, and gives dpkg a terminal of its own
			p.signal(SIGPIPE)
		}
	case output && errors.As(err, &no):
		p.unwritten.CompareAndSwap(0, int32(no))
	}
}

// outputFailed reports whether a write to standard output has failed. The program can then stop without a word:
// reportUnwritten finds the words and the exit status.
func (p *Proc) outputFailed() bool {
	w, ok := p.Stdout.(boundWriter)
	return ok && w.process != nil && w.process.unwritten.Load() != 0
}

// reportUnwritten says what the program says when its standard output could not be written, and returns the exit status that
// it has then; code is the one that it would have had.
func (p *Proc) reportUnwritten(no syscall.Errno, code int) int {
	failed, text := unwrittenOutput(p.Name(), Reason(no))
	io.WriteString(p.Stderr, text)
	if failed == 0 || failed == 1 && code > 1 {
		return code
	}
	return failed
}

// unwrittenOutput is what a program says and its exit status after small output to a full disk; 0 is a program that does
// not notice.
func unwrittenOutput(name, reason string) (code int, text string) {
	switch name {
	case "apt", "apt-cache", "apt-config", "apt-get", "apt-mark", "blkid", "getconf", "getent", "hostname", "ip", "killall", "kill", "locale", "pidof", "ss",
		"hostnamectl", "journalctl", "loginctl", "systemctl", "systemd-analyze", "systemd-detect-virt", "systemd-escape", "timedatectl",
		"openssl", "rsync", "scp", "ssh", "ssh-add", "ssh-copy-id", "ssh-keygen", "ssh-keyscan",
		"corosync-cfgtool", "corosync-cmapctl", "corosync-quorumtool", "zfs", "zpool":
		return 0, ""
	case "ha-manager", "pct", "pveceph", "pvecm", "pvesh", "pvesm", "pvesr", "pvesubscription", "pveversion", "qm", "vzdump": // Perl
		return 1, "Unable to flush stdout: " + reason + "\n"
	case "awk", "mawk":
		return 2, name + ": close failed on file /dev/stdout (" + reason + ")\n"
	case "gawk":
		return 1, "gawk: warning: error writing standard output: " + reason + "\n"
	case "dd":
		return 1, "dd: error writing 'standard output': " + reason + "\n"
	case "cmp", "diff":
		return 2, name + ": standard output: " + reason + "\n"
	case "dpkg", "dpkg-query":
		return 2, name + ": error: error writing to '<standard output>': " + reason + "\n"
	case "du", "free", "md5sum", "sha1sum", "sha256sum", "sha512sum", "wc": // flush every line, and have forgotten the reason at the end
		return 1, name + ": write error\n"
	case "egrep", "fgrep", "grep":
		return 2, "grep: write error: " + reason + "\n"
	case "env":
		return 125, "env: write error: " + reason + "\n"
	case "file":
		return 1, ""
	case "find":
		return 1, "find: 'standard output': " + reason + "\nfind: write error\n"
	case "jq":
		return 2, "Error: writing output failed: " + reason + "\n"
	case "ls", "printenv":
		return 2, name + ": write error: " + reason + "\n"
	case "sed":
		return 4, "sed: couldn't flush stdout: " + reason + "\n"
	case "sort":
		return 2, "sort: fflush failed: 'standard output': " + reason + "\nsort: write error\n"
	case "tee":
		return 1, "tee: 'standard output': " + reason + "\n"
	case "tty":
		return 3, "tty: write error: " + reason + "\n"
	case "which": // a script
		return 1, "/usr/bin/which: 10: printf: printf: I/O error\n"
	case "xxd":
		return 3, "xxd: " + reason + "\n"
	case "yes":
		return 1, "yes: standard output: " + reason + "\n"
	}
	return 1, name + ": write error: " + reason + "\n"
}
