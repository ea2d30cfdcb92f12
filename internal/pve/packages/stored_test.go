package packages

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 82be3b2c stores it.
func TestStoredStock(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{"/var/cache/pxrun-packages/set": "96f184ce1050216de86ef93b0378f26b\n"})
	s := State{Stock: strings.TrimSpace(host.Output(transport.Command{Script: Select("stock")[0].Command}))}
	s.Upgrade.Installs = []Change{{Name: "libc6", From: "2.41-12", To: "2.41-13"}}
	s.Upgrade.Removes = []Change{{Name: "exim4", From: "4.98-1"}}
	require.True(t, s.IsDownloaded())
}

// As 42e63911 stores them.
func TestStoredSimulations(t *testing.T) {
	const text = `{"inputs":{"archives":null,"seal":"0a1b",
		"texts":{"simulation":"0 upgraded, 0 newly installed, 0 to remove and 0 not upgraded.\n"}}}`
	m := Memo{Version: "1"}
	require.NoError(t, json.Unmarshal([]byte(text), &m.Earlier))
	m.In(t.Context())
	s, used := m.recall("inputs")
	require.False(t, used)

	s.Seal = m.seal("inputs", s)
	m.Earlier["inputs"] = s
	for version, want := range map[string]bool{"1": true, "2": false} {
		m.Version = version
		_, used = m.recall("inputs")
		require.Equal(t, want, used, "only the version that has sealed it uses it")
	}
}
