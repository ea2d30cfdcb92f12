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
		"a reboot": `{"run":"01RUN","node":"pve1","since":1795309323,"home":"","guests":null,"onboot_off":["vm:100"],"reboot_only":true}`,
		"in place": `{"run":"01RUN","node":"pve1","since":1795309323,"home":"","in_place":true,
			"guests":[{"sid":"vm:100","guest":"vm 100","fate":"kept"}]}`,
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

// As 71955214 stores them.
func TestStoredNotes(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{
		"/var/lib/pxrun/reboot":     "run 01RUN\nboot_id b1\nkernel 6.14.8-2-pve\nexpect 6.17.4-1-pve\nat 1795309323\n",
		"/var/lib/pxrun/kernel-pin": "boot_id b1\nold 6.14.8-2-pve\nnew 6.17.4-1-pve\nbefore \n",
		"/var/lib/pxrun/handover":   "01RUN\n",
	})
	sent, pins := parseNotes(host.Output(notesProbe))
	require.Equal(t, &sentNote{Run: "01RUN", BootID: "b1", Kernel: "6.14.8-2-pve", Expect: "6.17.4-1-pve", At: "1795309323"}, sent)
	require.Equal(t, &pinNote{BootID: "b1", Old: "6.14.8-2-pve", New: "6.17.4-1-pve"}, pins)
	heldBy, _, err := readHandover(t.Context(), host.Target(), "pve1")
	require.NoError(t, err)
	require.Equal(t, "01RUN", heldBy)
}
