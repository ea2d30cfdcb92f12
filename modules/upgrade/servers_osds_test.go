package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestAGuestWithOSDsOfTheOwnCephIsNotStopped(t *testing.T) {
	for host, want := range map[string][]string{"192.0.2.80": {"infrastructure:vm100:clients"}, "192.0.2.13": nil} {
		target := withShareClient(t, "pve2",
			canned.Read("storages", "rbd: share\n"), canned.Says(locatorOfPve2, "osd - "+host+"\n"),
			canned.Guest(100, "pve1", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nipconfig0: ip=192.0.2.80/24"),
		)
		w, err := look(t.Context(), target, "", nil)
		require.NoError(t, err)
		require.ElementsMatch(t, want, harmNames(w.outageOfServersOn("pve1", func(guest.Guest) infra.Fate { return infra.Stops })), host)
	}
}

func TestTheLabAnswersTheProbeForAnExternalCeph(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve1", `printf '\nrbd: ext\n\tmonhost 192.0.2.90\n' >>/etc/pve/storage.cfg`)
		r, err := tgt.Conns["pve1"].Run(t.Context(), infra.Probe)
		require.NoError(t, err)
		require.Zero(t, r.Exit)
		require.Empty(t, string(r.Stderr))
		require.Contains(t, string(r.Stdout), "monitor 192.0.2.90")
		require.NotContains(t, string(r.Stdout), "osd")
	})
}
