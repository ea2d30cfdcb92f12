package access

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A limit on the size of files stands for a full disk. The limit holds for a whole process, so the test starts its own.
func TestAFullDiskFailsTheCheckAndTearsNoLine(t *testing.T) {
	if os.Getenv("LIMIT_FILE_SIZE") == "" {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "LIMIT_FILE_SIZE=1")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	tokens, _, _ := storeWithToken(t)
	audit := tokens.audit
	before, err := os.ReadFile(audit.path)
	require.NoError(t, err)
	var usual syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(len(before) + 10), Max: usual.Max}))
	require.Error(t, audit.Record(Entry{Act: "apply"}))
	require.Error(t, audit.Check())
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual))
	require.NoError(t, audit.Check())
	after, err := os.ReadFile(audit.path)
	require.NoError(t, err)
	require.Equal(t, before, after)
}
