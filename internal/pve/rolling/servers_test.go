package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/rolling/synthetic"
	"github.com/stretchr/testify/require"
)

func TestAServerGoesDownWithItsNode(t *testing.T) {
	for name, c := range map[string]struct {
		nodes  int
		role   infra.Role
		policy rolling.Policy
		want   []string
	}{
		"the arbiter migrates": {2, infra.QDevice, rolling.Migrate, nil},
		"the arbiter is left":  {2, infra.QDevice, rolling.Leave, []string{"votes:pve1"}},
		"one vote of five":     {4, infra.QDevice, rolling.Shutdown, nil},
		"a client elsewhere":   {2, "guest:101", rolling.Shutdown, []string{"infrastructure:vm100:clients"}},
	} {
		s := synthetic.Cluster(c.nodes, 2)
		s.Ballot.Device, s.Ballot.DeviceOnline = 1, true
		s.Max.Count = 2
		s.Policies.Guests = map[int]rolling.Policy{100: c.policy}
		s.Servers = infra.New(s.Site, infra.Roles{100: {c.role}})
		require.Equal(t, c.want, lists.Map(rolling.Prove(s).Blocks, rolling.Block.Name), name)
	}
}

func TestTheRemedyForAHeldArbiterNamesItsObstacle(t *testing.T) {
	for policy, want := range map[rolling.Policy]string{rolling.Auto: "ide2", rolling.Shutdown: rolling.ArbiterRemedy} {
		s := synthetic.Cluster(2, 2)
		s.Ballot.Device, s.Ballot.DeviceOnline = 1, true
		arbiter := &s.Site.Guests[0]
		arbiter.Managed = guest.Managed{}
		arbiter.Volumes = append(arbiter.Volumes, guest.Volume{Key: "ide2", File: "cdrom", CDROM: true})
		s.Policies.Guests = map[int]rolling.Policy{100: policy}
		s.Servers = infra.New(s.Site, infra.Roles{100: {infra.QDevice}})
		blocks := rolling.Prove(s).Blocks
		require.Equal(t, []string{"votes:pve1"}, lists.Map(blocks, rolling.Block.Name), policy)
		require.Contains(t, blocks[0].Fix, want, policy)
	}
}

func TestAServerIsOfferedOnlyWhatWorks(t *testing.T) {
	for _, c := range []struct {
		role   infra.Role
		onboot bool
		want   string
	}{{infra.NetworkAccess, true, `100.*leave`}, {infra.NetworkAccess, false, `^$`}, {"guest:101", true, `^$`}} {
		s := synthetic.Cluster(3, 3)
		s.Site.Guests[0].OnBoot = c.onboot
		s.Site.Guests[0].Managed = guest.Managed{}
		s.Policies.Guests = map[int]rolling.Policy{100: rolling.Shutdown}
		s.Servers = infra.New(s.Site, infra.Roles{100: {c.role}})
		require.Regexp(t, c.want, rolling.Prove(s).Blocks[0].Override.String(), c)
	}
}

func TestOnlyARunningWithdrawnGuestKeepsItsNodeAlone(t *testing.T) {
	for name, c := range map[string]struct {
		withdrawn rolling.Apart
		running   bool
		rounds    int
	}{"withdrawn": {rolling.Apart{"db"}, true, 6}, "only kept apart": {nil, true, 3}, "stopped": {rolling.Apart{"db"}, false, 3}} {
		s := synthetic.Cluster(6, 6)
		s.Max.Count, s.Canary = 2, 0
		s.Apart, s.Withdrawn = rolling.Apart{"db"}, c.withdrawn
		for i := range s.Site.Guests {
			g := &s.Site.Guests[i]
			g.Tags, g.Managed = []string{"db"}, guest.Managed{}
			if !c.running {
				g.Status = "stopped"
				delete(s.Site.Nodes[g.Node].Running, g.ID)
			}
		}
		require.Len(t, rolling.Prove(s).Rounds, c.rounds, name)
	}
}
