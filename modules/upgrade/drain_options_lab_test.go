package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestADrainFollowsWhatOptionsNeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", `printf 'args: -no-hpet\nhookscript: local:snippets/h.sh\n' >>/etc/pve/qemu-server/100.conf`)
		const provide, ignore = "mkdir -p /var/lib/vz/snippets && touch /var/lib/vz/snippets/h.sh", `ignore_options = ["100:args"]`
		_, err := tgt.Plan(drainModule(), ignore)
		require.ErrorContains(t, err, "pve1: has no /var/lib/vz/snippets/h.sh, which the guest's option hookscript needs")

		tgt.Must("pve2", provide)
		tgt.Must("pve3", provide)
		_, err = tgt.Plan(drainModule(), `policy = "shutdown"`)
		require.ErrorContains(t, err, "cannot determine whether the guest's option args works", "a guest that may be able to move is not shut down")

		require.Contains(t, tgt.Converge(drainModule(), ignore+"\nbring_home = \"moved\""), "migrate vm 100 (guest100) to pve3, live")
		changes, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		require.Contains(t, testkit.Summaries(changes), "migrate vm 100 (guest100) back from pve3")
		var moved []module.Moved
		for _, c := range changes {
			moved = append(moved, c.Impact.Migrations...)
		}
		require.Contains(t, moved, module.Moved{Guest: "vm 100 (guest100)", From: "pve3", To: "pve2"}, "the summary names it")
	})
}
