package night_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// withChain runs a test in which vm 220 has its disk on the NAS vm 211, and vm 230 depends on vm 220. None has a startup order.
func withChain(t *testing.T, test func(t *testing.T, n *night)) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			on := func(id string) []guest.Disk { return []guest.Disk{{Storage: id, SizeGiB: 1}} }
			f.Files["storage.cfg"] += "\nnfs: tank\n\texport /tank\n\tpath /mnt/pve/tank\n\tserver " + subnet + "211\n\tcontent images\n"
			f.Guests = map[string][]guest.Spec{
				"pve1": {{ID: 211, Running: true, Disks: on("san"), System: "in211"}, {ID: 230, Running: true, Disks: on("san")}},
				"pve2": {{ID: 220, Disks: on("san")}},
			}
			return append(hosts, lab.HostSpec{Name: "in211", Address: subnet + "211", Exports: []storage.Export{{Kind: "nfs", Name: "/tank"}}})
		}
		n.cluster("pve", 3)
		n.site = strings.Replace(n.site, "cluster \"pve\" {\n", "cluster \"pve\" {\ninfrastructure = { 211 = [\"guest:220\"], 220 = [\"guest:230\"] }\n", 1)
		n.until(func() bool { return n.shell(t.Context(), "pve2", "qm set 220 --scsi1 tank:1") == 0 })
		require.Zero(t, n.shell(t.Context(), "pve2", "qm start 220"))
		test(t, n)
	})
}

func TestScenarioParallelStopsAndStartsServersWithTheirClients(t *testing.T) {
	const each = "parallel({%s}, function(id) cluster():guest(id):%s() end, {limit = 1})"
	for _, way := range []string{"example", "one at a time"} {
		t.Run(way, func(t *testing.T) {
			withChain(t, func(t *testing.T, n *night) {
				off, on := fmt.Sprintf(each, "211, 220, 230", "shutdown"), fmt.Sprintf(each, "230, 220, 211", "start")
				if way == "example" {
					example := n.read("..", "..", "examples", "everyday", "power.lua")
					off, on = strings.Replace(example, "args.state", `"off"`, 1), strings.Replace(example, "args.state", `"on"`, 1)
				}
				n.script("off", off)
				n.script("on", on)
				ann := n.laptopWithAllModules()
				ann.must("plan", "off")
				var code int
				ended := make(chan string, 1)
				go func() {
					var out string
					code, out = ann.run("apply", "off", "--auto-approve")
					ended <- out
				}()
				n.until(func() bool {
					require.False(t, n.guestRuns(230) && !n.guestRuns(220) || n.guestRuns(220) && !n.guestRuns(211), "a server has stopped first")
					return len(ended) > 0
				})
				out := <-ended
				require.Zero(t, code, out)
				require.False(t, n.guestRuns(211))

				ann.must("apply", "on", "--auto-approve")
				require.True(t, n.guestRuns(211) && n.guestRuns(220) && n.guestRuns(230))
			})
		})
	}
}

func TestParallelStopsNoServerWhoseClientKeepsRunning(t *testing.T) {
	withChain(t, func(t *testing.T, n *night) {
		n.script("off", "parallel({211, 220}, function(id) cluster():guest(id):shutdown() end)")
		ann := n.laptopWithAllModules()
		ann.requireRefusal("infrastructure:vm211:clients", "plan", "off")
		ann.requireRefusal("infrastructure:vm211:clients", "apply", "off", "--auto-approve")
		require.True(t, n.guestRuns(211) && n.guestRuns(220))
	})
}
