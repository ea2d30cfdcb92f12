package labsite

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const twoNodes = `nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 1
    ring0_addr: 192.0.2.11
  }
  node {
    name: pve2
    nodeid: 2
    quorum_votes: 1
    ring0_addr: 192.0.2.12
  }
}
quorum {
  provider: corosync_votequorum
}
totem {
  cluster_name: lab
  config_version: 2
  version: 2
}
`

func TestACopyHasWhatAFailedUpgradeHasLeft(t *testing.T) {
	progress := snapshot.Progress{
		Drain:    &drainrecord.Record{Run: "A", Node: "pve1", Maintenance: true, Ignored: map[string]string{"vm:101": "started"}},
		Packages: map[string]string{"pve-docs": "unpacked"},
		Records:  map[string]string{kernel.FallbackNote: "boot_id " + snapshot.CurrentBoot + "\nnew 6.17.4-1-pve\n"},
	}
	upgrade := pkgarchive.Note{Entries: []pkgarchive.Entry{{Name: "pve-docs", Old: pkgarchive.Package{Version: "9.1.0"}, To: "9.1.9"}}}
	original := &snapshot.Snapshot{
		Maintenance: []string{"pve1"}, Master: "pve2",
		Files: map[string]string{"corosync.conf": twoNodes, "ha/resources.cfg": "vm: 100\n\tstate started\n\nvm: 101\n\tstate ignored\n"},
		Nodes: []snapshot.Node{
			{
				Name: "pve1", Address: "192.0.2.11", Online: true, Version: DefaultRelease, Subscribed: true, Progress: progress,
				Packages: map[string]string{"pve-docs": "9.1.9"}, WayBack: []pkgarchive.Record{{Number: 1, Note: upgrade}},
			},
			{Name: "pve2", Address: "192.0.2.12", Online: true, Version: DefaultRelease},
		},
		Guests: []snapshot.Guest{
			{ID: 100, Kind: "vm", Node: "pve2", Running: true, Config: "memory: 512\n", ReturnsTo: "pve1"},
			{ID: 101, Kind: "vm", Node: "pve1", Config: "memory: 512\n"},
		},
	}
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, err := copyOf(original, nil, 1, 1)
		require.NoError(t, err)
		made, err := lab.New(c.spec)
		require.NoError(t, err)
		defer made.Close()
		require.NoError(t, made.Form(ctx, c.formed))
		require.NoError(t, c.copyProgress(ctx, made, original))

		pve1 := made.Machine("pve1")
		copied, err := snapshot.Read(ctx, "pve1", console{m: pve1}, func(_ context.Context, name, _ string) (transport.Conn, error) {
			return console{m: made.Machine(name)}, nil
		})
		require.NoError(t, err)
		got := copied.Nodes[0].Progress
		require.NotNil(t, got.Drain, copied.Notes)
		got.Drain.Since = 0
		require.Equal(t, progress, got)
		require.Zero(t, copied.Nodes[1].Progress)
		require.Equal(t, "pve1", copied.Guests[0].ReturnsTo)
		require.Equal(t, "pve2", copied.Master)
		require.Contains(t, string(runOnCopy(ctx, pve1, "cat "+kernel.FallbackNote)), pve1.BootID())
		require.Contains(t, string(runOnCopy(ctx, pve1, "apt-cache policy pve-docs")), "proxmox.com")
	})
}
