package exposure

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFileIsPublicIfOthersCanReachAndReadIt(t *testing.T) {
	for out, public := range map[string]bool{
		"644\n755\n755\n/etc/app\n":  true,
		"604\n711\n1777\n/tmp/app\n": true,
		"644\n/\n":                   true,
		"640\n755\n755\n/etc/app\n":  false,
		"0\n755\n755\n/etc/app\n":    false,
		"644\n755\n750\n/srv/app\n":  false,
		"644\n744\n755\n/srv/app\n":  false,
		"644\n755\n755\n/etc/pve\n":  false,
		"-\n-\n755\n/etc/app\n":      false,
	} {
		file, err := parse("/a/file", out)
		require.NoError(t, err, out)
		require.Equal(t, public, file.IsPublic(), out)
	}
	for _, out := range []string{"", "644\n", "644\n/etc\n", "644\nodd\n/etc\n"} {
		_, err := parse("/a/file", out)
		require.Error(t, err, out)
	}
}
