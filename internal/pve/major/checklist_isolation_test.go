package major

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestTheCheckerHasItsOwnMountPoints(t *testing.T) {
	conn := testkit.NewLocal(t)
	shared := t.TempDir()
	conn.Program(t, "pve8to9", `mkdir -p "$TMPDIR/espmounts/A" && echo "$TMPDIR"`)
	command := Checker
	command.Env = map[string]string{"TMPDIR": shared}
	command.Script = strings.ReplaceAll(command.Script, "/etc/kernel/proxmox-boot-uuids", "/bin/sh")
	r, err := conn.Run(t.Context(), command)
	require.NoError(t, err)
	require.Zero(t, r.Exit)
	require.Contains(t, r.Out(), shared+"/")
	require.NoDirExists(t, strings.TrimSpace(r.Out()))
}
