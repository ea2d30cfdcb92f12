package machine_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/pxrun/pxrun/lab/machine"
)

// TestCommandsReadTheRestOfTheScript has no twin in real shells: some versions of dash read ahead.
func TestCommandsReadTheRestOfTheScript(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	for _, c := range []struct{ script, stdout, stderr string }{
		{"read x\none\necho \"$x\" $LINENO\n", "one 2\n", ""},
		{"cat\none\necho two\n", "one\necho two\n", ""},
		{"echo 'a\nb'; read x; echo \"<$x>\" end\nthe 'next line\necho 'c\nd' $LINENO\n", "a\nb\n<the 'next line> end\nc\nd 3\n", ""},
		{"read x # it's\none\necho \"$x\" a\nread y\ntwo\necho \"$y\" b\n", "one a\ntwo b\n", ""},
		{"cat <<E; read x\none\nE\ntwo\necho \"$x\" after\n", "one\ntwo after\n", ""},
		{"f() {\necho $LINENO; }\nread x\none\nf\nf; eval 'echo $LINENO\necho $LINENO'\n", "2\n2\n1\n2\n", ""},
		{"while read x; do echo \"<$x>\"; done\nprintf 'a\n\xff b", "<printf 'a>\n", ""},
		{"echo \xff a\nread x\none\necho \"$x\" b\n", "\xff a\none b\n", ""},
		{"echo ${none-a} \\\nb\necho ${none-c} &&\necho $LINENO\n", "a b\nc\n4\n", ""},
		{"echo x # a b\necho $(echo one\n) two\n", "x\none two\n", ""},
		{"exec sh\necho 'new\nshell' one\nexit 3\necho never\n", "new\nshell one\n", ""},
		{"echo one\necho 'two\nthree'; (\nread x", "one\n", "sh: 3: Syntax error: end of file unexpected\n"},
	} {
		got := simulated(t, m, c.script)
		assert.Equal(t, c.stdout, got.stdout, c.script)
		assert.Equal(t, c.stderr, got.stderr, c.script)
	}
}
