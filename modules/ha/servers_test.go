package ha

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestAPowerCycleSparesThePossibleServerOfAnUnknownNode(t *testing.T) {
	unlocated := []string{"infrastructure:pve2:unlocated"}
	for name, c := range map[string]struct {
		fault canned.Fact
		want  []string
	}{
		"known":                  {canned.All(), nil},
		"offline":                {canned.Off("pve2"), unlocated},
		"offline, but reachable": {canned.Unseen("pve2"), nil},
		"cut off":                {canned.Exits(`^pve2: # locate the servers`, 137, "", ""), unlocated},
		"unreachable":            {canned.Silent("pve2"), unlocated},
	} {
		target := canned.New(t,
			canned.Read("storages", "dir: data\n\tpath /mnt/data\n"),
			canned.Guest(101, "pve2", "scsi0: data:101/vm-101-disk-0.raw"), canned.Running(101), c.fault,
		).Target
		states := gates.ReadStates(t.Context(), target.Cluster().Nodes, pve.CorosyncQuery{Votes: true}, target.Conn).States
		refusals := refuseLostServers(t.Context(), target, "pve1", "cut the power", states)
		require.ElementsMatch(t, c.want, lists.Map(refusals, func(r *module.Refusal) string { return r.Problem }), name)
	}
}

func TestANodeThatIsKnownToBeOffHasNoPossibleClients(t *testing.T) {
	target := canned.New(t, canned.Guest(101, "pve2", "scsi0: /mnt/data/disk.raw"), canned.Running(101), canned.Off("pve2")).Target
	states := gates.ReadStates(t.Context(), target.Cluster().Nodes, pve.CorosyncQuery{Votes: true}, target.Conn).States
	refusals := func(target module.Target, node string) module.Refusals {
		return refuseLostServers(t.Context(), target, node, "cut the power", states)
	}
	require.Len(t, refusals(target, "pve1"), 1)
	require.Empty(t, refusals(target, "pve2"), "the offline node itself can be fenced")
	target.Accepted = []string{"offline:pve2"}
	require.Empty(t, refusals(target, "pve1"))
	target.Accepted, target.Offline = nil, []string{"pve2"}
	require.Empty(t, refusals(target, "pve1"))
}

func TestAPowerCycleSparesAServerWithoutGuests(t *testing.T) {
	target := canned.New(t,
		canned.Says(`ceph`, ""), canned.Says(`# locate the servers`, "server pve1 -\n"),
		canned.Read("storages", "nfs: tank\n\tserver pve1\n"),
		canned.Guest(101, "pve2", "scsi0: tank:101/vm-101-disk-0.raw"), canned.Running(101),
	).Target
	refusals := device{node: "pve1"}.clusterRefuses(t.Context(), target)
	require.Contains(t, lists.Map(refusals, func(r *module.Refusal) string { return r.Problem }), "infrastructure:pve1:clients")
}

func TestAPowerCycleSparesAGuestWithOSDsOfTheOwnCeph(t *testing.T) {
	target := canned.New(t,
		canned.Says(`# locate the servers`, "osd - 192.0.2.80\n"), canned.Read("storages", "rbd: own\n"),
		canned.Guest(100, "pve1", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nipconfig0: ip=192.0.2.80/24"), canned.Running(100),
		canned.Guest(101, "pve2", "scsi0: own:vm-101-disk-0"), canned.Running(101),
	).Target
	states := gates.ReadStates(t.Context(), target.Cluster().Nodes, pve.CorosyncQuery{Votes: true}, target.Conn).States
	refusals := refuseLostServers(t.Context(), target, "pve1", "cut the power", states)
	require.Len(t, refusals, 1)
	require.Equal(t, "infrastructure:vm100:clients", refusals[0].Problem)
	require.Empty(t, refuseLostServers(t.Context(), target, "pve3", "cut the power", states))
}
