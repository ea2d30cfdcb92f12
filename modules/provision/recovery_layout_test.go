package provision

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// homeOf lists guests in the block of the node pveN.
func homeOf(n int, ids ...int) canned.Fact {
	return func(c *canned.Cluster) { c.Target.All[n-1].Node.Guests = ids }
}

type ruleArgs struct {
	Type      string         `hcl:"type,optional" doc:"As in ha_rule."`
	Affinity  string         `hcl:"affinity,optional" doc:"As in ha_rule."`
	Resources []string       `hcl:"resources,optional" doc:"As in ha_rule."`
	Nodes     map[string]int `hcl:"nodes,optional" doc:"As in ha_rule."`
}

func (a ruleArgs) Placement(string) (ha.Rule, bool) {
	return ha.Rule{ID: "r", Type: a.Type, Affinity: a.Affinity, Resources: a.Resources, Nodes: a.Nodes, Strict: true}, true
}

func declaredRule(args string) canned.Fact {
	return canned.Declared(module.Define(module.Spec{Name: "rule"}, module.Funcs[ruleArgs, struct{}]{}), args, args)
}

func TestWhereARecoveryPutsGuests(t *testing.T) {
	on := func(nodes ...int) (pattern string) {
		for i, n := range nodes {
			pattern += fmt.Sprintf(`restore .. %d \(\w+\) on pve%d.*`, 200+i, n)
		}
		return pattern
	}
	three := canned.All(
		stored("pbs", backupEntry(200, 1), backupEntry(201, 1), backupEntry(202, 1)),
		archived(200, "name: a", "memory: 16"), archived(201, "name: b", "memory: 16"),
		archived(202, "name: c", "memory: 16"),
	)
	affinity := func(kind string) canned.Fact {
		return declaredRule(fmt.Sprintf("type = %q\naffinity = %q\nresources = [\"vm:200\", \"vm:202\"]",
			ha.ResourceAffinity, kind))
	}
	onlyThird := canned.All(
		declaredRule("type = \"node-affinity\"\nnodes = { pve3 = 0 }"), declaredRule(`resources = ["vm:200"]`),
	)
	stick := canned.All(archived(200, "name: web", "onboot: 1", "usb0: host=10C4:ea60"), canned.Fails(`idVendor`, ""))
	canned.Table{
		"on the node that lists it": {Given: homeOf(3, 200), Plans: on(3)},
		"its task comes first":      {Given: canned.All(homeOf(3, 200), declaredWeb(`node = "pve2"`)), Plans: on(2)},
		"so do its notes": {
			Given: canned.All(homeOf(3, 200), stored("pbs", backupEntry(200, 1, `"notes":"web, pve2"`))),
			Plans: on(2),
		},
		"and its log": {
			Given: canned.All(
				homeOf(3, 200), stored("pbs", backupEntry(200, 1, `"subtype":"lxc"`)),
				archived(200, "hostname: web", "rootfs: thin:vm-200-disk-0,size=1G"),
				canned.Says(`client.log.blob`, "2026-02-28 00:00:01 INFO: Client name: pve2\n"),
			),
			Plans: on(2),
		},
		"and a restore that has begun": {Given: canned.All(homeOf(3, 200), stub, restoreBegun), Plans: on(1)},
		"and the approved plan":        {Given: canned.All(homeOf(3, 200), approvedRestore("", "")), Plans: on(1)},
		"its node is off": {
			Given: canned.All(declaredWeb(`node = "pve3"`), canned.Off("pve3")),
			Plans: on(1),
			Warns: "instead of pve3: pve3 is offline",
		},
		"its storage is elsewhere": {
			Given: canned.All(
				homeOf(3, 200), moreStorage("\nlvm: far\n\tnodes pve2\n\tcontent images"),
				archived(200, "name: web", archivedDisk("far", "1G")),
			),
			Plans: on(2),
		},
		"at home, though it cannot start": {
			Given: canned.All(homeOf(3, 200), archived(200, "name: web", "hostpci0: mapping=gpu")),
			Plans: on(3) + "it cannot start",
		},
		"with its USB device": {
			Given: canned.All(stick, canned.Says(`(?s)^pve2: .*idVendor.*10c4.ea60`, "")),
			Plans: on(2),
		},
		"no node has that":          {Given: canned.All(stick, homeOf(3, 200)), Plans: on(3)},
		"small and stopped, spread": {Given: three, Plans: on(1, 2, 3)},
		"around those with a home":  {Given: canned.All(three, homeOf(1, 202)), Plans: on(2, 3, 1)},
		"together":                  {Given: canned.All(three, homeOf(3, 202), affinity("positive")), Plans: on(3, 1, 3)},
		"apart":                     {Given: canned.All(three, homeOf(1, 200, 202), affinity("negative")), Plans: on(1, 3, 2)},
		"within its group":          {Given: canned.All(homeOf(2, 200), onlyThird), Plans: on(3)},
		"its group has no node left": {
			Given: canned.All(onlyThird, canned.Off("pve3")),
			Plans: on(1),
			Warns: "despite the site's HA rules",
		},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp)
}
