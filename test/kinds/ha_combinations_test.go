package kinds_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

var (
	haGuests = []string{"vm:200", "vm:201", "vm:202", "vm:203"}
	haGroups = []string{"left", "right", "ranked"}
)

// haDraw is a wanted HA configuration, and one of the ways to declare it.
type haDraw struct {
	*rand.Rand
	rules bool
	tasks []string
	// By guest:
	managed, failback map[string]bool
	home              map[string]string
	// By group:
	nodes  map[string]string
	strict map[string]bool
}

func (d *haDraw) toss() bool { return d.IntN(2) == 0 }

func (d *haDraw) task(module, name string, lines ...string) {
	d.tasks = append(d.tasks, fmt.Sprintf("task %q %q {\n%s\n}", module, name, strings.Join(lines, "\n")))
}

func haResources(sids ...string) string {
	return "resources = " + strings.ReplaceAll(fmt.Sprintf("%q", sids), " ", ", ")
}

func drawHA(r *rand.Rand, rules bool) *haDraw {
	d := &haDraw{
		Rand: r, rules: rules, managed: map[string]bool{}, failback: map[string]bool{}, home: map[string]string{},
		nodes: map[string]string{}, strict: map[string]bool{},
	}
	listed := map[string][]string{}
	for i, sid := range haGuests {
		// The first two guests may have to stay apart, which Proxmox VE forbids in a group with priorities.
		if d.drawGuest(sid, haGroups[:2+i/2]) {
			listed[d.home[sid]] = append(listed[d.home[sid]], sid)
		}
	}
	for _, name := range haGroups {
		d.drawGroup(name, listed[name])
	}
	if rules {
		state := `ensure = "absent"`
		if d.managed[haGuests[0]] && d.managed[haGuests[1]] {
			state = fmt.Sprint("disabled = ", d.toss())
		}
		d.task("ha_rule", "apart", `type = "resource-affinity"`, `affinity = "negative"`, haResources(haGuests[:2]...), state)
	}
	d.Shuffle(len(d.tasks), func(i, j int) { d.tasks[i], d.tasks[j] = d.tasks[j], d.tasks[i] })
	return d
}

// drawGuest reports whether the guest's group has to list it.
func (d *haDraw) drawGuest(sid string, groups []string) (listed bool) {
	name := strings.ReplaceAll(sid, ":", "")
	lines := []string{haResources(sid)}
	if d.IntN(6) == 0 {
		d.task("ha_resource", name, append(lines, `ensure = "absent"`)...)
		return false
	}
	d.managed[sid] = true
	if d.IntN(6) > 0 {
		d.home[sid] = groups[d.IntN(len(groups))]
		listed = d.toss()
		if listed && d.toss() {
			return true
		}
		if !listed || d.toss() {
			lines = append(lines, fmt.Sprintf("group = %q", d.home[sid]))
		}
	}
	if d.rules && d.IntN(3) == 0 {
		d.failback[sid] = d.toss()
		lines = append(lines, fmt.Sprint("failback = ", d.failback[sid]), fmt.Sprint("auto_rebalance = ", d.toss()))
	}
	d.task("ha_resource", name, append(lines, fmt.Sprint("max_restart = ", d.IntN(3)))...)
	return listed
}

func (d *haDraw) drawGroup(name string, listed []string) {
	members := lists.Filter(haGuests, func(sid string) bool { return d.home[sid] == name })
	if len(members) == 0 && d.toss() {
		d.task("ha_group", name, `ensure = "absent"`)
		return
	}
	first, second, priority := 1+d.IntN(2), 3, 1
	if name == "ranked" {
		priority = 2
	}
	d.nodes[name] = fmt.Sprintf("pve%d:%d,pve%d:1", first, priority, second)
	d.strict[name] = d.toss()
	lines := []string{"nodes = { " + strings.ReplaceAll(d.nodes[name], ":", " = ") + " }"}
	loose := slices.ContainsFunc(haGuests, func(sid string) bool { return d.managed[sid] && d.home[sid] == "" })
	if len(listed) > 0 || loose || d.toss() { // only a list takes a guest out of a group
		lines = append(lines, haResources(listed...))
	}
	if d.rules && len(listed) > 0 && d.toss() {
		d.task("ha_resource", name+"_guests", haResources(listed...)) // unlike a group, a rule needs that
		d.task("ha_rule", name, append(lines, `type = "node-affinity"`, fmt.Sprint("strict = ", d.strict[name]))...)
		return
	}
	failback := d.toss()
	for _, sid := range members {
		if _, own := d.failback[sid]; !own {
			d.failback[sid] = failback
		}
	}
	d.task("ha_group", name, append(lines, fmt.Sprint("restricted = ", d.strict[name]), fmt.Sprint("failback = ", failback))...)
}

func (d *haDraw) requireOn(p *plant) {
	file := func(name string) []byte {
		return []byte(p.shell("cat /etc/pve/ha/" + name + ".cfg 2>/dev/null || true"))
	}
	s := ha.State{
		Resources: ha.ParseResources(file("resources")), Groups: ha.ParseGroups(file("groups")), Rules: ha.ParseRules(file("rules")),
	}
	for _, sid := range haGuests {
		resource, managed := s.Resource(sid)
		home, _ := lists.Find(s.Rules, func(r ha.Rule) bool { return r.Type == ha.NodeAffinity && slices.Contains(r.Resources, sid) })
		if g, there := s.Group(resource.Group); there {
			home = ha.Rule{ID: g.Name, Nodes: g.Nodes, Strict: g.Restricted}
			resource.Failback = !g.NoFailback
		}
		require.Equal(p.t, d.managed[sid], managed, sid)
		require.Equal(p.t, d.home[sid], home.ID, sid)
		require.Equal(p.t, d.nodes[home.ID], home.Nodes.String(), sid)
		require.Equal(p.t, d.strict[home.ID], home.Strict, sid)
		if failback, declared := d.failback[sid]; declared {
			require.Equal(p.t, failback, resource.Failback, sid)
		}
	}
}

func onBothReleases(t *testing.T, story func(p *plant, rules bool)) {
	for release, rules := range map[string]bool{"8.4.14": false, "9.2.11": true} {
		install := func(spec *lab.Spec, f *lab.Formed) {
			f.Guests = nil
			for i := range spec.Hosts {
				spec.Hosts[i].PVE = release
			}
		}
		t.Run(release, func(t *testing.T) {
			onPlant(t, 3, []fitting{install}, func(p *plant) {
				p.shell("for id in 200 201 202 203; do qm create $id --memory 64; done; qm start 200; qm start 203")
				story(p, rules)
			})
		})
	}
}

// Each drawn site starts from what the one before has left. -seed and -draws choose others.
func TestHAConvergesInAnyOrder(t *testing.T) {
	onBothReleases(t, func(p *plant, rules bool) {
		r := rand.New(rand.NewPCG(*firstSeed, 0))
		for range 2 * *drawCount {
			d := drawHA(r, rules)
			tasks := strings.Join(d.tasks, "\n")
			p.t.Log(tasks)
			p.declare(tasks)
			p.apply(0, "site")
			d.requireOn(p)
			require.Contains(p.t, p.expect(0, "plan", "site", "-i", p.dir), "No changes")
		}
	})
}

func TestHATasksThatUndoEachOtherAreRefused(t *testing.T) {
	onBothReleases(t, func(p *plant, rules bool) {
		const nodes = "nodes = { pve1 = 0, pve2 = 0 }"
		guest := haResources("vm:201")
		d := &haDraw{}
		d.task("ha_group", "left", nodes, guest)
		p.declare(d.tasks[0])
		p.apply(0, "site")
		d.task("ha_resource", "out", guest, `ensure = "absent"`)
		d.task("ha_group", "right", nodes, guest)
		if rules {
			d.task("ha_rule", "same", `name = "left"`, `type = "node-affinity"`, "nodes = { pve1 = 0, pve3 = 0 }", guest)
			d.task("ha_rule", "off", `name = "left"`, `type = "node-affinity"`, nodes, guest, "disabled = true")
		}
		for _, other := range d.tasks[1:] {
			for _, tasks := range []string{d.tasks[0] + "\n" + other, other + "\n" + d.tasks[0]} {
				p.declare(tasks)
				require.Contains(p.t, p.expect(engine.ExitRefused, "plan", "site", "-i", p.dir), "one value", tasks)
			}
		}
	})
}

func TestHARulesKeepOmittedSettingsWhenAllGuestsChange(t *testing.T) {
	onBothReleases(t, func(p *plant, rules bool) {
		const nodes = "nodes = { pve1 = 0, pve2 = 0 }"
		one, two := haResources("vm:201"), haResources("vm:202")
		d := &haDraw{}
		requireKept := func() {
			p.declare(strings.Join(d.tasks, "\n"))
			p.apply(0, "site")
			stored := p.shell("cat /etc/pve/ha/*.cfg")
			require.Equal(p.t, 2, strings.Count(stored, "strict 1")+strings.Count(stored, "restricted 1"), d.tasks)
			require.Equal(p.t, 2, strings.Count(stored, "comment licensed"), d.tasks)
			require.Equal(p.t, rules, strings.Contains(stored, "ha-group-right"), d.tasks)
			require.Contains(p.t, p.expect(0, "plan", "site", "-i", p.dir), "No changes")
			d.tasks = nil
		}
		converted := "right"
		if rules {
			converted = "ha-group-right"
		}
		d.task("ha_group", "left", nodes, one, "restricted = true", `comment = "licensed"`)
		d.task("ha_group", converted, nodes, two, "restricted = true", `comment = "licensed"`)
		requireKept()

		d.task("ha_group", "left", nodes, two)
		d.task("ha_group", "right", nodes, one)
		requireKept()

		d.task("ha_group", "left", nodes, haResources())
		d.task("ha_group", "right", nodes)
		d.task("ha_resource", "one", one, `group = "left"`)
		d.task("ha_resource", "two", two, `group = "right"`)
		requireKept()

		d.task("ha_resource", "one", one, `ensure = "absent"`)
		d.task("ha_group", "left", nodes, haResources("vm:203"))
		requireKept()
		if rules {
			d.task("ha_group", "right", nodes, haResources("vm:203"))
			d.task("ha_rule", "left", `type = "node-affinity"`, nodes, two)
			requireKept()
		}
	})
}
