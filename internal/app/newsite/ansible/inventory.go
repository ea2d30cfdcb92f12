// Package ansible turns a static Ansible inventory into a site. Load reads the files, and Inventory.Site writes the HCL. It runs no
// program and connects to nothing.
package ansible

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// variables have the value types of input.JSON.
type variables = map[string]any

// member is what hosts and groups have in common.
type member struct {
	name    string
	parents []*group
	// inline are the variables of the inventory itself, and filed those of group_vars or host_vars.
	inline, filed variables
}

type host struct {
	member
	// unread says why a part of its definition could not be read; nil if all was.
	unread error
}

type group struct {
	member
	hosts    []*host
	children []*group
	depth    int
}

// The groups that every inventory has.
const (
	allGroup       = "all"
	ungroupedGroup = "ungrouped"
)

// Inventory holds hosts in the order of the files, and groups in rising precedence.
type Inventory struct {
	hosts   []*host
	groups  []*group
	hostBy  map[string]*host
	groupBy map[string]*group
	notes   []string
	// folder holds the inventory, and project its ansible.cfg, if it has one.
	folder, project string
	// defaults are the variables that ansible.cfg stands for.
	defaults variables
	// mergeHashes is hash_behaviour = merge. incomplete says that a file is encrypted or broken, and was not read.
	mergeHashes, incomplete bool
}

func newInventory() *Inventory {
	inv := &Inventory{hostBy: map[string]*host{}, groupBy: map[string]*group{}, defaults: variables{}}
	inv.group(allGroup)
	inv.group(ungroupedGroup)
	return inv
}

func newMember(name string) member {
	return member{name: name, inline: variables{}, filed: variables{}}
}

func (inv *Inventory) group(name string) *group {
	if inv.groupBy[name] == nil {
		inv.groupBy[name] = &group{member: newMember(name)}
		inv.groups = append(inv.groups, inv.groupBy[name])
	}
	return inv.groupBy[name]
}

func (g *group) implicit() bool { return g.name == allGroup || g.name == ungroupedGroup }

func (g *group) addHost(h *host) {
	if !slices.Contains(h.parents, g) {
		g.hosts, h.parents = append(g.hosts, h), append(h.parents, g)
	}
}

func (g *group) addChild(child *group) error {
	if child == g || child.name == allGroup || slices.Contains(g.ancestors(), child) {
		return fmt.Errorf("the group %q would contain itself", child.name)
	}
	if !slices.Contains(child.parents, g) && g.name != allGroup {
		g.children, child.parents = append(g.children, child), append(child.parents, g)
	}
	return nil
}

// addHosts adds the hosts of a pattern such as web[01:20]:2222.
func (inv *Inventory) addHosts(g *group, pattern string, vars variables) error {
	names, port, err := expand(pattern, maxHosts-len(inv.hosts))
	if err != nil {
		return err
	}
	for _, name := range names {
		h := inv.hostBy[name]
		if h == nil {
			h = &host{member: newMember(name)}
			inv.hosts, inv.hostBy[name] = append(inv.hosts, h), h
			if port != "" {
				h.inline["ansible_port"] = port
			}
		}
		maps.Copy(h.inline, vars)
		if !g.implicit() {
			g.addHost(h)
		}
	}
	return nil
}

// skipHosts leaves out the hosts of a pattern whose definition cannot be read, wherever else they are listed.
func (inv *Inventory) skipHosts(g *group, pattern string, why error) {
	names, _, err := expand(pattern, maxHosts-len(inv.hosts))
	if err != nil || inv.addHosts(g, pattern, nil) != nil {
		inv.notes = append(inv.notes, "a host is not imported: "+why.Error())
		return
	}
	for _, name := range names {
		inv.hostBy[name].unread = why
	}
}

// merge sets variables over those that are there.
func (inv *Inventory) merge(into, from variables) {
	for name, value := range from {
		old, wasObject := into[name].(variables)
		if object, ok := value.(variables); ok && wasObject && inv.mergeHashes {
			old = maps.Clone(old)
			inv.merge(old, object)
			value = old
		}
		into[name] = value
	}
}

// finish fills the implicit groups, and orders the groups.
func (inv *Inventory) finish() {
	for _, h := range inv.hosts {
		if len(h.parents) == 0 {
			inv.group(ungroupedGroup).addHost(h)
		}
		inv.group(allGroup).addHost(h)
	}
	for _, g := range inv.groups {
		g.measure()
	}
	slices.SortFunc(inv.groups, byPrecedence)
}

// measure sets depth to the longest path from the group all.
func (g *group) measure() int {
	if g.depth == 0 && g.name != allGroup {
		g.depth = 1
		for _, parent := range g.parents {
			g.depth = max(g.depth, parent.measure()+1)
		}
	}
	return g.depth
}

func (g *group) priority() int {
	if n, err := strconv.Atoi(fmt.Sprint(g.inline["ansible_group_priority"])); err == nil {
		return n
	}
	return 1
}

func byPrecedence(a, b *group) int {
	return cmp.Or(cmp.Compare(a.depth, b.depth), cmp.Compare(a.priority(), b.priority()), cmp.Compare(a.name, b.name))
}

// ancestors are all groups that contain m, in rising precedence.
func (m *member) ancestors() []*group {
	all := slices.Clone(m.parents)
	for i := 0; i < len(all); i++ {
		all = lists.AppendNew(all, all[i].parents...)
	}
	slices.SortFunc(all, byPrecedence)
	return all
}

// own merges the variables that are set on m itself.
func (m *member) own() variables {
	vars := maps.Clone(m.inline)
	maps.Copy(vars, m.filed)
	return vars
}

// effective are the variables that Ansible gives a host. Any file in group_vars, even that of all, wins over every inline group variable.
func (inv *Inventory) effective(h *host) variables {
	vars, groups := variables{}, h.ancestors()
	for _, g := range groups {
		inv.merge(vars, g.inline)
	}
	for _, g := range groups {
		inv.merge(vars, g.filed)
	}
	inv.merge(vars, h.inline)
	inv.merge(vars, h.filed)
	return vars
}
