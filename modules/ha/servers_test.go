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
		"known":       {canned.All(), nil},
		"powered off": {canned.Off("pve2"), nil},
		"cut off":     {canned.Exits(`^pve2: # locate the servers`, 137, "", ""), unlocated},
		"unreachable": {canned.Silent("pve2"), unlocated},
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
