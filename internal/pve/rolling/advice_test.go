package rolling

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

// Each policy that a refusal names is tried, with and without HA.
func TestEveryRefusalOfAMoveNamesAPolicyThatWorks(t *testing.T) {
	t.Parallel()
	advised := regexp.MustCompile(`("100"|containers|overcommit) = "?(\w+)`)
	for name, tie := range map[string]func(*world, *guest.Guest){
		"a mapped device": func(_ *world, g *guest.Guest) { g.Mapped = []guest.Device{{Key: "hostpci0", Mapping: "gpu"}} },
		"a paused VM": func(w *world, g *guest.Guest) {
			device(g)
			g.Status, w.s.Site.Nodes["a"].Running[100] = "paused", guest.VM
		},
		"a VM that an error has paused": func(w *world, g *guest.Guest) {
			device(g)
			g.Status, w.s.Site.Nodes["a"].Running[100] = "io-error", guest.VM
		},
		"a bridge":        func(_ *world, g *guest.Guest) { g.Bridges = []string{"vmbr7"} },
		"a local disk":    func(_ *world, g *guest.Guest) { local(g) },
		"and a device":    func(_ *world, g *guest.Guest) { local(g); device(g) },
		"a foreign disk":  func(_ *world, g *guest.Guest) { local(g); g.Volumes[0].File = "local-zfs:vm-999-disk-0" },
		"an older target": func(w *world, _ *guest.Guest) { w.s.Site.Nodes["a"].QEMU = "11.0.0-1" },
		"no target":       func(w *world, _ *guest.Guest) { w.s.Failed = []string{"b"} },
		"memory":          func(w *world, _ *guest.Guest) { w.s.Site.Nodes["b"].Memory = gib },
		"replication":     func(_ *world, g *guest.Guest) { local(g); g.Jobs = []guest.Job{{ID: "100-0", Target: "z"}} },
		"a container":     func(_ *world, g *guest.Guest) { container(g) },
		"on a local disk": func(_ *world, g *guest.Guest) { container(g); local(g) },
		"with its own policy": func(w *world, g *guest.Guest) {
			container(g)
			w.s.Policies.Guests = map[int]Policy{100: Migrate}
		},
		"Proxmox VE's check": func(w *world, _ *guest.Guest) {
			w.s.Preconditions = map[int]guest.Preconditions{100: {Not: map[string][]guest.Obstacle{
				"b": {{Saw: "no"}},
			}}}
		},
	} {
		for _, managed := range []bool{false, true} {
			w := newWorld("a", "b")
			w.guest(100, "a", 2*gib, func(g *guest.Guest) { tie(w, g) })
			if managed {
				w.managed(100)
			}
			blocks := BlocksOf(Targets(w.s, "a", nil))
			require.NotEmpty(t, blocks, name)
			for _, b := range blocks {
				require.False(t, strings.HasSuffix(b.Fix, "target"), "a drain takes no target: %s", b.Fix)
				require.Regexp(t, advised, b.Override.String(), name)
				for _, m := range advised.FindAllStringSubmatch(b.Override.String(), -1) {
					s := w.s
					switch m[1] {
					case "containers":
						s.Policies.Containers = Policy(m[2])
					case "overcommit":
						s.Overcommit = true
					default:
						s.Policies.Guests = map[int]Policy{100: Policy(m[2])}
					}
					require.Empty(t, BlocksOf(Targets(s, "a", nil)), "%s, HA %t: %s", name, managed, m[0])
				}
			}
		}
	}
}

func TestAVMThatAnErrorHasPausedIsNotAskedToShutDown(t *testing.T) {
	for status, blocks := range map[string]int{"running": 0, "io-error": 1, "internal-error": 1} {
		w := newWorld("a", "b")
		w.guest(100, "a", 2*gib, func(g *guest.Guest) { g.Status, w.s.Site.Nodes["a"].Running[100] = status, guest.VM })
		w.s.Policies.Guests = map[int]Policy{100: Shutdown}
		require.Len(t, BlocksOf(Targets(w.s, "a", nil)), blocks, status)
	}
}

func TestAdviceOnPolicies(t *testing.T) {
	for _, c := range []struct {
		moveBy, stayBy Policy
		permanent      bool
		fix, override  string
	}{
		{"", "", false, "repair", ""},
		{"", Shutdown, false, "repair", `guests = { "101" = "shutdown", "100" = "leave" }`},
		{"", Shutdown, true, "repair; or shut the guest down manually and plan again", ""},
		{"", Leave, true, "repair", "stop the guest manually and plan again"},
		{
			MigrateWithDisks, Shutdown, true, "repair",
			`policy = "migrate_with_disks", which copies the disks over the network, or shut the guest down manually and plan again`,
		},
	} {
		l := leaving{plan: Plan{ID: 101}, named: map[int]Policy{100: Leave, 101: Migrate}, permanent: c.permanent}
		b := Block{Fix: "repair", moveBy: c.moveBy, stayBy: c.stayBy}
		l.advise(&b)
		require.Equal(t, c.fix, b.Fix)
		require.Equal(t, c.override, b.Override.String())
	}
}
