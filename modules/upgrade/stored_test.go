package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

func TestStoredLedgers(t *testing.T) {
	for release, text := range map[string]string{
		"c28e260": `{"run":"01RUN","node":"pve1","since":1795309323,"home":"never","maintenance":true,"noout":true,
			"noout_hosts":["pve1"],"noout_from":"pve2","elsewhere":["vm:102"],
			"guests":[{"sid":"vm:100","guest":"vm 100","fate":"moved","to":"pve2"},
			{"sid":"vm:101","guest":"vm 101","fate":"stopped","state":"started"}]}`,
		"42e63911": `{"run":"01RUN","node":"pve1","since":1795309323,"home":"never","runs":["01OLD","01RUN"],
			"guests":[{"sid":"vm:100","guest":"vm 100","fate":"left","at_reboot":"shutdown"}],
			"ignored":{"vm:101":"started"},"onboot_off":["vm:100"],
			"quorum_loss":true,"deferred":{"shutdown_ns":180000000000,"lock_ns":60000000000,"workers":2}}`,
	} {
		host := storedkit.NewHost(t, storedkit.Files{"/var/lib/pxrun/rolling.json": text})
		l, err := readLedger(t.Context(), host.Target(), "pve1")
		require.NoError(t, err, release)
		storedkit.Kept(t, text, l)
	}
}
