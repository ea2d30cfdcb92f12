package firewall

import (
	"fmt"
	"strings"
	"testing"

	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// files are lines of the form PATH:TEXT, below /etc/pve.
func files(lines ...string) canned.Fact {
	return canned.Read("files", "/etc/pve/"+strings.Join(lines, "\n/etc/pve/")+"\n")
}

// idle is a cluster that pxrun reaches from another network, with no open trial.
func idle() canned.Fact {
	return canned.All(
		canned.Says("trial|what is in progress", ""),
		canned.Read("login", "198.51.100.7 50000 192.0.2.11 22"),
	)
}

func TestWhenTheClustersFirewallIsNotChanged(t *testing.T) {
	canned.Table{
		"all is well":         {Plans: "set the firewall of the cluster"},
		"a node is off":       {Given: canned.Off("pve3"), Refused: "no route to host.*all nodes reachable"},
		"a node is left out":  {Given: canned.Limit("pve1", "pve2"), Refused: "pve3 is excluded by --limit"},
		"a daemon is stopped": {Given: canned.ReadExits("daemon@pve2", 3, ""), Refused: "pve-firewall is not running"},
		"a member is unknown": {
			Given:   canned.Members("pve1", "pve2", "pve3", "pve4"),
			Refused: "pve4 is not in the inventory",
		},
		"nftables": {
			Given:   files("nodes/pve2/host.fw:[OPTIONS]", "nodes/pve2/host.fw:nftables: 1"),
			Refused: "nftables is set on pve2",
		},
		"a guest's rules do not load": {
			Given:   canned.Read("failing@pve2", "invalid port in the rule -A tap100i0-IN"),
			Refused: "cannot load its current rules.*guest 100",
		},
		"an alias in use would go": {
			Given: canned.All(
				canned.Read("own", "[ALIASES]\noffice 10.1.0.0/24\n"),
				files("firewall/100.fw:[RULES]", "firewall/100.fw:IN ACCEPT -source office"),
			),
			Refused: "in the firewall of guest 100.*keep the definition",
		},
	}.Run(t, All()[0], `enabled = true; policy_in = "ACCEPT"`, idle())
}

func TestTheFirewallKeepsPxrunsLogin(t *testing.T) {
	canned.Table{
		"accepted": {Args: `policy_in = "ACCEPT"`, Plans: "set the firewall"},
		"dropped":  {Args: `policy_in = "DROP"`, Refused: "198.51.100.7"},
	}.Run(t, All()[0], "enabled = true; allow_cluster = false", idle())
}

func TestAFirewallNeedsWhatItNames(t *testing.T) {
	from := func(source string) string {
		return fmt.Sprintf(`guest = 100; rule {; direction = "in"; action = "ACCEPT"; source = %q; }`, source)
	}
	canned.Table{
		"an address":    {Args: from("10.1.0.0/24"), Plans: "set the firewall of guest 100"},
		"no such alias": {Args: from("office"), Refused: "in the firewall of guest 100.*office"},
		"no such guest": {Args: "guest = 101", Refused: "the cluster has no guest 101"},
		"no such node":  {Args: `node = "pve3"`, Given: canned.Members("pve1", "pve2"), Refused: "has no node pve3"},
	}.Run(t, All()[0], "enabled = true", idle(), files("nodes/pve1/qemu-server/100.conf:name: web"))
}

func TestAnSDNSetIsSpeltAsItsVNet(t *testing.T) {
	w := &world{at: clusterPlace}
	w.state.SDN = []fw.SDN{{"vnets/Office": {}}}
	for set, want := range map[string]string{"Office-all": "", "office-all": "write +sdn/Office-all"} {
		file := fw.Parse(fw.Cluster, "[RULES]\nIN DROP -source +sdn/"+set+"\n")
		testkit.Refused(t, w.checkSDNSets(canned.New(t).Target, file), want)
	}
}
