package packages

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackageManagersOfContainersDoNotCount(t *testing.T) {
	const processes = `mkdir 10 11; PATH=$PWD:$PATH
printf 'NSpid:\t10\n' >10/status
printf 'NSpid:\t11\t7\n' >11/status
echo 'for p in 10 11 12; do echo " $p apt apt upgrade"; done' >ps; chmod +x ps
`
	shell := exec.CommandContext(t.Context(), "sh", "-c", processes+strings.ReplaceAll(busyCommand, "/proc/", "./"))
	shell.Dir = t.TempDir()
	out, err := shell.Output()
	require.NoError(t, err)
	require.Equal(t, []string{"apt (process 10)", "apt (process 12)"}, parseBusy(string(out)))
}
