package module

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestOnlyAnOldStartFailsOnALegacyLock(t *testing.T) {
	const locked = "CT is locked (backup)"
	for _, c := range []struct{ script, stderr, want string }{
		{`"$1" start "$2" || exit 1`, locked, locked},
		{`start_guest "$1" "$2" || exit 1`, locked, locked},
		{`$tool start $id`, "ct 100 ran before, and does not start on pve2: " + locked + ". Fix that", locked},
		{`$tool migrate $id`, locked, ""},
		{`"$1" start "$2"`, "CT is locked (mounted)", ""},
		{`locked_status=75; start_guest "$1" "$2"`, locked, ""},
	} {
		require.Equal(t, c.want, Undo{Command: transport.Command{Script: c.script}}.UnreportedLock([]byte(c.stderr)), c.script)
	}
}
