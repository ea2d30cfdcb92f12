package tasklog

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLastTaskIsFoundAfterTheIndexWasRotated(t *testing.T) {
	const upid = "UPID:pve1:00000A02:000000FF:6500000B:qmigrate:100:root@pam:"
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "B"), 0o700))
	for name, text := range map[string]string{
		"index.1":   "UPID:pve1:00000A01:00000001:6500000A:qmigrate:100:root@pam: 6500000B OK\n" + upid + " 6500000C migration aborted\n",
		"index":     "UPID:pve1:00000A03:00000100:6500000D:migrateall::root@pam: 6500000E see " + upid + "\n",
		"B/" + upid: "one\ntwo\nthree\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	last := func(id string) (Task, string) {
		script := strings.Replace(LastFunc, "/var/log/pve/tasks", dir, 1) + `last_task 'vzmigrate|qmigrate' "$1" 2`
		out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", id).Output()
		require.NoError(t, err)
		return ParseLast(string(out))
	}

	task, log := last("100")
	require.Equal(t, upid, task.UPID)
	require.Equal(t, "migration aborted", task.Result)
	require.EqualValues(t, 255, task.ProcessStart)
	require.Equal(t, "two\nthree\n", log)

	task, _ = last("10")
	require.Zero(t, task)
}
