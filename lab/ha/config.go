package ha

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// serviceConf is a resource as the daemons take it: with its defaults and the node that holds the guest's config.
type serviceConf struct {
	SID, Type   string
	Node        string // "" if the guest does not exist
	State       string // started, stopped, disabled or ignored
	MaxRestart  int
	MaxRelocate int
	Failback    bool
	NoRebalance bool
	Group       string
	Comment     string
}

// rule is one entry of rules.cfg, or a group that stands for one.
type rule struct {
	ID, Type  string
	Order     int
	Disabled  bool
	Resources []string
	Nodes     map[string]int // with priorities; of node-affinity
	Strict    bool
	Affinity  string // positive or negative; optional for node-affinity
	Comment   string
}

// The types of rules.
const (
	nodeAffinity     = "node-affinity"
	resourceAffinity = "resource-affinity"
	positive         = "positive"
	negative         = "negative"
)

// group is one entry of groups.cfg.
type group struct {
	ID         string
	Nodes      map[string]int
	Restricted bool
	NoFailback bool
	Comment    string
}

// list splits a value at commas, semicolons and white space, and drops what occurs twice.
func list(value string) []string {
	fields := strings.FieldsFunc(value, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;\x00", r) })
	seen := map[string]bool{}
	return slices.DeleteFunc(fields, func(one string) bool {
		twice := seen[one]
		seen[one] = true
		return twice
	})
}

// prioritised reads "pve1:2,pve2" and reports what is not like that.
func prioritised(value string) (nodes map[string]int, wrong string) {
	nodes = map[string]int{}
	for _, entry := range list(value) {
		name, priority, has := strings.Cut(entry, ":")
		number := 0
		if has {
			n, err := strconv.Atoi(priority)
			if err != nil || n < 0 {
				return nodes, entry
			}
			number = n
		}
		if !validNodeName.MatchString(name) {
			return nodes, entry
		}
		nodes[name] = number
	}
	return nodes, ""
}

// formatNodes is the inverse of prioritised, sorted, with priorities other than 0.
func formatNodes(nodes map[string]int) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if p := nodes[name]; p != 0 {
			name += ":" + strconv.Itoa(p)
		}
		out = append(out, name)
	}
	return strings.Join(out, ",")
}

var validNodeName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$`)

// parseSID takes "vm:100" apart.
func parseSID(sid string) (kind, id string, ok bool) {
	kind, id, ok = strings.Cut(sid, ":")
	if _, err := strconv.Atoi(id); err != nil || (kind != "vm" && kind != "ct") {
		return "", "", false
	}
	return kind, id, ok
}

// flagOf reads a boolean of a section: a bare key is true.
func flagOf(values map[string]string, key string, otherwise bool) bool {
	value, ok := values[key]
	if !ok {
		return otherwise
	}
	normal, _ := pvetool.Option{Kind: pvetool.Bool}.Normalise(value)
	return value == "" || normal == "1"
}

func numberOf(values map[string]string, key string, otherwise int) int {
	n, err := strconv.Atoi(values[key])
	if err != nil || n < 0 {
		return otherwise
	}
	return n
}

// parseResources reads resources.cfg; nodes holds the node of each guest by its number.
func parseResources(text string, nodes map[string]string) map[string]*serviceConf {
	out := map[string]*serviceConf{}
	for _, s := range pvetool.ParseSections(text) {
		sid := strings.ToLower(s.Type) + ":" + s.ID
		kind, id, ok := parseSID(sid)
		if !ok {
			continue
		}
		c := &serviceConf{
			SID: sid, Type: kind, Node: nodes[id], State: s.Values["state"], Group: s.Values["group"], Comment: s.Values["comment"],
			MaxRestart: numberOf(s.Values, "max_restart", 1), MaxRelocate: numberOf(s.Values, "max_relocate", 1),
			Failback: flagOf(s.Values, "failback", true), NoRebalance: !flagOf(s.Values, "auto-rebalance", true),
		}
		if c.State == "" || c.State == wantEnabled {
			c.State = stateStarted
		}
		out[sid] = c
	}
	return out
}

// parseGroups reads groups.cfg.
func parseGroups(text string) map[string]*group {
	out := map[string]*group{}
	for _, s := range pvetool.ParseSections(text) {
		nodes, wrong := prioritised(s.Values["nodes"])
		if strings.ToLower(s.Type) != "group" || pvetool.ConfigID(s.ID) != "" || wrong != "" {
			continue
		}
		out[s.ID] = &group{
			ID: s.ID, Nodes: nodes, Restricted: flagOf(s.Values, "restricted", false), NoFailback: flagOf(s.Values, "nofailback", false),
			Comment: s.Values["comment"],
		}
	}
	return out
}

// parseRules reads rules.cfg, in its order.
func parseRules(text string) []*rule {
	var out []*rule
	for _, s := range pvetool.ParseSections(text) {
		if r := ruleOf(s); r != nil {
			r.Order = len(out) + 1
			out = append(out, r)
		}
	}
	return out
}

// ruleOf reads a section as a rule, nil if it is none.
func ruleOf(s pvetool.Section) *rule {
	r := &rule{
		ID: s.ID, Type: strings.ToLower(s.Type), Disabled: flagOf(s.Values, "disable", false), Resources: slices.Sorted(slices.Values(list(s.Values["resources"]))),
		Strict: flagOf(s.Values, "strict", false), Affinity: s.Values["affinity"], Comment: pvetool.DecodeText(s.Values["comment"]),
	}
	wrong := ""
	if r.Type == nodeAffinity {
		r.Nodes, wrong = prioritised(s.Values["nodes"])
	}
	known := r.Type == nodeAffinity && len(r.Nodes) > 0 || r.Type == resourceAffinity && (r.Affinity == positive || r.Affinity == negative)
	if pvetool.ConfigID(s.ID) != "" || wrong != "" || !known || len(r.Resources) == 0 {
		return nil
	}
	return r
}

// section writes a rule.
func (r *rule) section() pvetool.Section {
	s := pvetool.Section{Type: r.Type, ID: r.ID, Values: map[string]string{"resources": strings.Join(r.Resources, ",")}}
	if r.Type == nodeAffinity {
		s.Values["nodes"] = formatNodes(r.Nodes)
		if r.Strict {
			s.Values["strict"] = "1"
		}
	}
	if r.Affinity != "" {
		s.Values["affinity"] = r.Affinity
	}
	if r.Disabled {
		s.Values["disable"] = ""
	}
	if r.Comment != "" {
		s.Values["comment"] = pvetool.EncodeText(r.Comment)
	}
	return s
}

// requiredKeys are written first in a section.
var requiredKeys = map[string][]string{
	nodeAffinity: {"nodes", "resources"}, resourceAffinity: {"affinity", "resources"}, "group": {"nodes"},
}

// withGroups adds a rule for every group that a resource is in, as the manager of Proxmox VE 9 does until the groups have
// been migrated, and that of 8 in effect. It returns what the resources' failback is then.
func withGroups(rules []*rule, groups map[string]*group, resources map[string]*serviceConf) (all []*rule, failback map[string]bool) {
	all, failback = slices.Clone(rules), map[string]bool{}
	members := map[string][]string{}
	for _, sid := range slices.Sorted(maps.Keys(resources)) {
		c := resources[sid]
		failback[sid] = c.Failback
		if g := groups[c.Group]; g != nil {
			members[g.ID] = append(members[g.ID], sid)
			failback[sid] = !g.NoFailback
		}
	}
	order := 0
	for _, r := range rules {
		order = max(order, r.Order)
	}
	for _, id := range slices.Sorted(maps.Keys(members)) {
		g := groups[id]
		order++
		all = append(all, &rule{
			ID: "ha-group-" + id, Type: nodeAffinity, Order: order, Resources: members[id], Nodes: g.Nodes, Strict: g.Restricted, Comment: g.Comment,
		})
	}
	return all, failback
}
