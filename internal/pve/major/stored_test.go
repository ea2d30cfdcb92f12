package major

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 353e295 stores it.
func TestStoredStaging(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{
		"/var/cache/pxrun-major/fetched":       "ad518364b29f402b5e14503a87daff8e5185b326a69533d84fa5f92eb0e37e4e",
		"/var/cache/pxrun-major/switched":      "libc6 2.36-9\n",
		"/var/backups/pxrun-bookworm/lvm.conf": "devices {}\n",
	})
	answers, err := frame.Ask(t.Context(), host, frame.Command(0, stagingReads...))
	require.NoError(t, err)
	sources := Sources{Files: map[string]string{"/etc/apt/sources.list": "deb http://example.com trixie main\n"}}
	require.Contains(t, strings.Fields(string(answers.Text("staging"))), sources.Digest())
	require.Contains(t, string(answers.Text("lvm_before")), "devices {}")

	for version, end := range map[string]string{"2.36-9": `\nswitched\n$`, "2.41-12": `\nswitched\nbegun\n$`} {
		host.Program(t, "dpkg-query", "echo libc6 "+version)
		require.Regexp(t, end, host.Output(transport.Command{Script: UnfinishedRead.Command}))
	}
}
