package night_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestAFileWithASecretGetsASlowFingerprint(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("one", 1)
		n.files = map[string]string{"password": "hunter2hunter2\n", "motd": "hello\n"}
		n.site += `runbook "r" {
  cluster = cluster.one
  task "file" "f" {
    path    = "/root/f"
    content = "${file("motd")}${sensitive(trimspace(file("password")))}"
  }
  task "command" "fails" { run = "false" }
}
`
		dee := n.laptop("dee")
		dee.run("apply", "r", "--auto-approve")
		runs, err := (&journal.Store{Dir: dee.state}).List()
		require.NoError(t, err)
		require.Len(t, runs, 1)
		require.True(t, strings.HasPrefix(runs[0].Sources["password"], "argon2id:"), runs[0].Sources)
		require.Len(t, runs[0].Sources["motd"], 16)

		_, out := dee.run("resume", "--auto-approve")
		require.NotContains(t, out, "changed since")
		require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(dee.site), "password"), []byte("another password"), 0o600))
		_, out = dee.run("resume", "--auto-approve")
		require.Contains(t, out, "was approved: password")
	})
}
