package installing

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyPxrunsOwnInstallationsAreFound(t *testing.T) {
	const (
		job     = "10 (sh) S 1 10 10 0\n11 (apt-get) S 10 10 10 0\nargs 10 /bin/sh /run/pxrun/pxrun-0a1b2c3d4e5f/start\n"
		foreign = "20 (bash) S 1 20 20 0\n21 (dpkg) S 20 21 21 0\n"
		end     = completeLine + "\n"
	)
	for name, c := range map[string]struct{ answer, want string }{
		"nothing":             {end, ""},
		"patching":            {patchingLine + "\n" + end, "the unit pxrun-upgrade"},
		"a job":               {job + "args 11 apt-get -y install vim\n" + end, "apt-get, process 11"},
		"a job's download":    {job + "args 11 apt-get -y --download-only install vim\n" + end, ""},
		"a job's refresh":     {job + "args 11 apt-get update\n" + end, ""},
		"an admin's dpkg":     {foreign + end, ""},
		"a sheltered command": {foreign + "22 (sh) S 20 20 20 0\nargs 22 /bin/sh -c cat " + RelayName + "\n" + end, "dpkg, process 21"},
	} {
		found, answered := ParseOwn(c.answer)
		require.Equal(t, c.want, found, name)
		require.True(t, answered, name)
	}
	_, answered := ParseOwn(foreign)
	require.False(t, answered)
}

func TestTheScriptFindsAJobAmongRealProcesses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the script reads Linux's /proc")
	}
	dir := filepath.Join(t.TempDir(), "pxrun-0a1b2c3d4e5f")
	require.NoError(t, os.Mkdir(dir, 0o700))
	// The kernel names a script's process after its file.
	require.NoError(t, os.WriteFile(filepath.Join(dir, "dpkg"), []byte("#!/bin/sh\necho $$\nread -r _\n"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "start"), []byte(`"${0%/*}/dpkg"; exit 0`), 0o600))
	job := exec.Command("sh", filepath.Join(dir, "start"))
	input, err := job.StdinPipe()
	require.NoError(t, err)
	output, err := job.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, job.Start())
	defer job.Wait()
	defer input.Close()
	pid, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err)

	answer, err := exec.Command("sh", "-c", OwnScript()).Output()
	require.NoError(t, err)
	_, answered := ParseOwn(string(answer))
	require.True(t, answered)
	table, isFound := Parse(string(answer)), false
	for id, p := range table { // Other tests may be installing too.
		isFound = isFound || p.String() == "dpkg, process "+strings.TrimSpace(pid) && table.isInJob(id)
	}
	require.True(t, isFound)
}
