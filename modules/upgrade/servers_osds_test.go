package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestAGuestWithOSDsOfTheOwnCephIsNotStopped(t *testing.T) {
	for host, want := range map[string][]string{"osd1": {"infrastructure:vm100:clients"}, "pve3": nil} {
		target := withShareClient(t, "pve2", canned.Read("storages", "rbd: share\n"), canned.Guest(100, "pve1", "name: "+host))
		w, err := look(t.Context(), target, "", nil)
		require.NoError(t, err)
		w.ceph = &ceph.Cluster{Map: &ceph.OSDMap{}}
		w.ceph.Map.OSDs = []ceph.OSD{{NodeName: host}}
		w.findServers(&serverLocator{t: target})
		require.ElementsMatch(t, want, harmNames(w.outageOfServersOn("pve1", func(guest.Guest) infra.Fate { return infra.Stops })), host)
	}
}

func TestTheLabAnswersTheProbeForAnExternalCeph(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve1", `printf '\nrbd: ext\n\tmonhost 192.0.2.90\n' >>/etc/pve/storage.cfg`)
		r, err := tgt.Conns["pve1"].Run(t.Context(), infra.Probe)
		require.NoError(t, err)
		require.Empty(t, string(r.Stderr))
		require.Contains(t, string(r.Stdout), "monitor 192.0.2.90")
		require.NotContains(t, string(r.Stdout), "osd")
	})
}
