package report

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/stretchr/testify/require"
)

func TestAStandaloneNodeHasNoQuorumToLose(t *testing.T) {
	c := failure.Cluster{Ballot: pve.Ballot{Nodes: []pve.Voter{{Name: "pve1", Votes: 1, Online: true}}}}
	require.Equal(t, "-", Look{}.failureRows(c.Table())[0].Quorum)
	c.Corosync = &pve.CorosyncConf{}
	require.Equal(t, "LOST", Look{}.failureRows(c.Table())[0].Quorum)
}
