package transport_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestWordsShowTheirQuoting(t *testing.T) {
	for want, argv := range map[string][]string{
		`qm set 100 --name=a`:    {"qm", "set", "100", "--name=a"},
		`touch '/tmp/a; reboot'`: {"touch", "/tmp/a; reboot"},
		`rm '' '*' '$HOME' '~'`:  {"rm", "", "*", "$HOME", "~"},
		`echo 'it'"'"'s'`:        {"echo", "it's"},
		`echo a$'\n''b c'$'\t'`:  {"echo", "a\nb c\t"},
		`echo a$'\u00a0'$'\xff'`: {"echo", "a\u00a0\xff"},
		`'A=b' c=d`:              {"A=b", "c=d"},
	} {
		require.Equal(t, want, transport.Words(argv))
	}
}
