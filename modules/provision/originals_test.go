package provision

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/inventory"
)

var (
	originalAnswers = canned.Alive("192.0.2.200")
	originalSends   = canned.Says(`bridge fdb`,
		"33:33:00:00:00:01 dev vmbr0 self permanent\nbc:24:11:00:02:00 dev eno1 master vmbr0\n")
)

// inInventory gives VM 200 of a cluster a host that answers.
func inInventory(cluster string) canned.Fact {
	return canned.All(canned.Alive("192.0.2.77"), func(c *canned.Cluster) {
		host := inventory.Host{Name: "web", Address: "192.0.2.77", Guest: &inventory.Guest{ID: 200, Cluster: cluster}}
		c.Target.Whole.Hosts = append(c.Target.Whole.Hosts, host)
	})
}

func TestNothingIsRestoredBesideItsOriginal(t *testing.T) {
	const restores = "restore vm 200"
	table := canned.Table{
		"silence": {Plans: restores},
		"its address answers": {
			Given:   originalAnswers,
			Refused: `192.0.2.200 answers.*reused_addresses`,
		},
		"its MAC address is seen": {
			Given:   originalSends,
			Refused: "bc:24:11:00:02:00 sends network traffic",
		},
		"another MAC address is seen": {
			Given: canned.Says(`bridge fdb`, "bc:24:11:00:02:01 dev eno1\n"),
			Plans: restores,
		},
		"its host answers": {Given: inInventory("lab"), Refused: "192.0.2.77 answers"},
		"the host of another cluster's guest answers": {
			Given: inInventory("other"),
			Plans: restores,
		},
		"both addresses are reused": {
			Args:  `reused_addresses = ["192.0.2.200", "BC:24:11:00:02:00"]`,
			Given: canned.All(originalAnswers, originalSends),
			Plans: restores,
		},
		"only one is reused": {
			Args:    `reused_addresses = ["192.0.2.200"]`,
			Given:   canned.All(originalAnswers, originalSends),
			Refused: "sends network traffic",
		},
		"the bridges cannot be read": {
			Given:  canned.Fails(`bridge fdb`, "no netlink"),
			Broken: "no netlink",
		},
		"the probe fails": {
			Given:  canned.Fails(`192.0.2.200 ping`, "no fork"),
			Broken: "probe the network",
		},
	}
	t.Run("restore_from", func(t *testing.T) { table.Run(t, vmModule(), restoreWeb, idle, backedUp) })
	t.Run("recovery", func(t *testing.T) { table.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp) })
}

func TestNoCopyStartsBesideItsOriginal(t *testing.T) {
	canned.Table{
		"silence": {Does: "200/status/start"},
		"its address answers by now": {
			Then:  originalAnswers,
			Fails: "192.0.2.200 answers",
			Never: canned.Anything,
		},
		"its MAC address is seen by now": {
			Then:  originalSends,
			Fails: "sends network traffic",
			Never: canned.Anything,
		},
		"the address is reused": {
			Args: `reused_addresses = ["192.0.2.200"]`,
			Then: originalAnswers,
			Does: "200/status/start",
		},
		"the copy itself answers, after a cut": {
			Given: canned.All(canned.Running(200), originalAnswers),
			Does:  "delete.description",
			Never: "status/start",
		},
	}.Run(t, recoveryModule(), `step = "start"`, idle, restored("recovery start"), startsWhenAsked)
}

func TestNoRecoveryBeginsBesideTheOldCluster(t *testing.T) {
	for step, warns := range map[string]string{"check": "^[^\n]*prunes backups on its own[^\n]*$", "restore": canned.Nothing} {
		canned.Table{
			"silence": {Warns: warns},
			"an old node answers": {
				Given:   canned.Alive("192.0.2.2"),
				Refused: "the old cluster.*192.0.2.2 answers",
			},
			"its address is reused": {
				Args:  `reused_addresses = ["192.0.2.2"]`,
				Given: canned.Alive("192.0.2.2"),
			},
		}.Run(t, recoveryModule(), fmt.Sprintf(`step = %q; old_nodes = ["192.0.2.2"]`, step), idle, backedUp)
	}
}

func TestNoGuestIsReleasedOnceAnOldNodeHasReturned(t *testing.T) {
	kept := withTerms("pve1", `"old_nodes":["192.0.2.2"]`)
	canned.Table{
		"silence": {Does: "200/status/start"},
		"a guest that starts": {
			Then:  canned.Alive("192.0.2.2"),
			Fails: "192.0.2.2 answers",
			Never: canned.Anything,
		},
		"a guest that stays stopped": {
			Args:  `stay_stopped = [200]`,
			Then:  canned.Alive("192.0.2.2"),
			Fails: "192.0.2.2 answers",
			Never: canned.Anything,
		},
		"the address is reused": {
			Args: `reused_addresses = ["192.0.2.2"]`,
			Then: canned.Alive("192.0.2.2"),
			Does: "200/status/start",
		},
	}.Run(t, recoveryModule(), `step = "start"`, idle, restored("recovery start"), startsWhenAsked, kept)
}
