package machine_test

import (
	"testing"
	"testing/synctest"
)

// TestOutputThatCannotBeWritten has the words and statuses of Debian's programs with small output to a full disk.
func TestOutputThatCannotBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, "pve1").machines[0]
		check(t, m, []step{{"cd /root; printf 'b a\\na b\\n' >in; echo c >in2; : >full", "", 0}})
		used, _ := m.Disk().Usage()
		m.SetDiskLimit(used)
		for _, c := range []struct {
			command, errors string
			code            int
		}{
			{"/usr/bin/printf x", "printf: write error: No space left on device\n", 1},
			{"/usr/bin/printf ''", "", 0},
			{"/usr/bin/echo x", "echo: write error: No space left on device\n", 1},
			{"/usr/bin/echo -n", "", 0},
			{"cat in", "cat: write error: No space left on device\n", 1},
			{"cat -n in", "cat: write error: No space left on device\n", 1},
			{"cat nosuch in", "cat: nosuch: No such file or directory\ncat: write error: No space left on device\n", 1},
			{"base64 in", "base64: write error: No space left on device\n", 1},
			{"head in", "head: write error: No space left on device\n", 1},
			{"tail in", "tail: write error: No space left on device\n", 1},
			{"cut -c1 in", "cut: write error: No space left on device\n", 1},
			{"tr a b <in", "tr: write error: No space left on device\n", 1},
			{"seq 3", "seq: write error: No space left on device\n", 1},
			{"od -An -tx1 in", "od: write error: No space left on device\n", 1},
			{"xxd -p in", "xxd: No space left on device\n", 3},
			{"uniq in", "uniq: write error: No space left on device\n", 1},
			{"sort in", "sort: fflush failed: 'standard output': No space left on device\nsort: write error\n", 2},
			{"wc in", "wc: write error\n", 1},
			{"md5sum in", "md5sum: write error\n", 1},
			{"tee /dev/null <in", "tee: 'standard output': No space left on device\n", 1},
			{"yes", "yes: standard output: No space left on device\n", 1},
			{"sed p in", "sed: couldn't flush stdout: No space left on device\n", 4},
			{"sed -n '$=' nosuch in", "sed: can't read nosuch: No such file or directory\nsed: couldn't flush stdout: No space left on device\n", 4},
			{"grep a in", "grep: write error: No space left on device\n", 2},
			{"grep -q a in", "", 0},
			{"grep nosuch in", "", 1},
			{"awk 1 in", "awk: close failed on file /dev/stdout (No space left on device)\n", 2},
			{"awk 'BEGIN { print 1; exit 3 }'", "awk: close failed on file /dev/stdout (No space left on device)\n", 2},
			{"diff in in2", "diff: standard output: No space left on device\n", 2},
			{"ls", "ls: write error: No space left on device\n", 2},
			{"stat in", "stat: write error: No space left on device\n", 1},
			{"find . -name in", "find: 'standard output': No space left on device\nfind: write error\n", 1},
			{"date", "date: write error: No space left on device\n", 1},
			{"env", "env: write error: No space left on device\n", 125},
			{"dpkg-query -W dpkg", "dpkg-query: error: error writing to '<standard output>': No space left on device\n", 2},
			{"hostname", "", 0},
			{"getent passwd root", "", 0},
			{"timeout 5 echo x", "echo: write error: No space left on device\n", 1},
			{"xargs echo <in", "echo: write error: No space left on device\n", 123},
			{"echo x", "sh: 1: echo: echo: I/O error\n", 1},
			{"echo -n", "", 0},
			{"printf x", "sh: 1: printf: printf: I/O error\n", 1},
			{"pwd", "sh: 1: pwd: pwd: I/O error\n", 1},
			{"umask", "sh: 1: umask: umask: I/O error\n", 1},
			{"export", "sh: 1: export: export: I/O error\n", 1},
			{"command -v ls", "sh: 1: command: command: I/O error\n", 1},
			{"command echo x", "sh: 1: echo: echo: I/O error\n", 1},
			{"eval echo x", "sh: 1: echo: echo: I/O error\n", 1},
			{"bash -c 'echo x'", "bash: line 1: echo: write error: No space left on device\n", 1},
		} {
			check(t, m, []step{{"cd /root; { " + c.command + "; } >>full", c.errors, c.code}})
		}
	})
}
