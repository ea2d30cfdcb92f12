package ha

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Absent values of resources.cfg stand for these (reference §5.3).
const (
	defaultState    = "started"
	defaultRestarts = 1
)

func sections(text []byte) []config.Section {
	out, _ := config.ParseSections(text)
	return out
}

// ParseResources reads ha/resources.cfg.
func ParseResources(text []byte) []Resource {
	var out []Resource
	for _, s := range sections(text) {
		r := Resource{
			SID: s.Type + ":" + s.ID, State: NormalState(s.Values["state"]), MaxRestart: number(s.Values, "max_restart", defaultRestarts),
			MaxRelocate: number(s.Values, "max_relocate", defaultRestarts), Failback: number(s.Values, "failback", 1) != 0,
			NoRebalance: number(s.Values, "auto-rebalance", 1) == 0, Group: s.Values["group"], Comment: parseComment(s.Values["comment"]),
		}
		out = append(out, r)
	}
	return out
}

// NormalState fills in the default and resolves the alias.
func NormalState(state string) string {
	switch state {
	case "", "enabled":
		return defaultState
	}
	return state
}

func number(values map[string]string, key string, otherwise int) int {
	n, err := strconv.Atoi(values[key])
	if err != nil {
		return otherwise
	}
	return n
}

// ParseNodes reads "pve1:2,pve2".
func ParseNodes(text string) Nodes {
	out := Nodes{}
	for _, part := range list(text) {
		name, priority, _ := strings.Cut(part, ":")
		n, _ := strconv.Atoi(priority)
		out[name] = n
	}
	return out
}

// list is a list as a set.
func list(text string) []string {
	parts := config.SplitList(text)
	slices.Sort(parts)
	return slices.Compact(parts)
}

// ParseGroups reads ha/groups.cfg.
func ParseGroups(text []byte) []Group {
	var out []Group
	for _, s := range sections(text) {
		if s.Type == "group" {
			out = append(out, Group{
				Name: s.ID, Nodes: ParseNodes(s.Values["nodes"]), Restricted: s.Is("restricted"),
				NoFailback: s.Is("nofailback"), Comment: parseComment(s.Values["comment"]),
			})
		}
	}
	return out
}

// ParseRules reads ha/rules.cfg.
func ParseRules(text []byte) []Rule {
	var out []Rule
	for _, s := range sections(text) {
		r := Rule{
			ID: s.ID, Type: s.Type, Resources: list(s.Values["resources"]), Strict: s.Is("strict"),
			Affinity: s.Values["affinity"], Disabled: s.Is("disable"), Comment: config.DecodeText(s.Values["comment"]),
		}
		if s.Type == NodeAffinity {
			r.Nodes = ParseNodes(s.Values["nodes"])
		}
		out = append(out, r.Normalized())
	}
	return out
}

// ParseManager reads ha/manager_status.
func ParseManager(text []byte) (*Manager, error) {
	var raw pve.HAManagerStatus
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, fmt.Errorf("ha/manager_status: %w", err)
	}
	m := &Manager{Master: raw.Master, Time: time.Unix(raw.Timestamp, 0), Nodes: raw.NodeStatus, Services: map[string]Service{}}
	for name, want := range raw.NodeRequest {
		if yes(want.Maintenance) {
			m.Maintenance = append(m.Maintenance, name)
		}
	}
	slices.Sort(m.Maintenance)
	for sid, s := range raw.Services {
		v := Service{Node: s.Node, State: s.State, Target: s.Target, UID: s.UID, MaintenanceNode: s.MaintenanceNode, Running: yes(s.Running)}
		if len(s.Failed) > 0 {
			v.FailedOn = s.Failed[len(s.Failed)-1]
		}
		m.Services[sid] = v
	}
	if raw.Disarm != nil {
		m.Disarmed = raw.Disarm.Mode
	}
	return m, nil
}

// yes reads a boolean of perl: 1, "1", or nothing.
func yes(raw json.RawMessage) bool {
	v := strings.Trim(string(raw), `"`)
	return v != "" && v != "0" && v != "null"
}

// ParseLRM reads a node's lrm_status.
func ParseLRM(text []byte) (LRM, error) {
	var raw struct {
		State     string `json:"state"`
		Mode      string `json:"mode"`
		Timestamp int64  `json:"timestamp"`
		Results   map[string]struct {
			SID   string      `json:"sid"`
			State string      `json:"state"`
			Exit  json.Number `json:"exit_code"`
		} `json:"results"`
	}
	if err := json.Unmarshal(text, &raw); err != nil {
		return LRM{}, fmt.Errorf("lrm_status: %w", err)
	}
	l := LRM{State: raw.State, Mode: raw.Mode, Time: time.Unix(raw.Timestamp, 0), Started: map[string]bool{}}
	for _, r := range raw.Results {
		if r.State == "started" && r.Exit == "0" {
			l.Started[r.SID] = true
		}
	}
	return l, nil
}

// parseGuests joins .vmlist with what .rrd says of the guests.
func parseGuests(vmlist []byte, rows map[string][]string) ([]Guest, error) {
	listed, err := pve.ParseGuests(vmlist)
	if err != nil {
		return nil, err
	}
	kinds := map[string]string{"qemu": "vm", "lxc": "ct"}
	return lists.Map(listed, func(listed pve.Guest) Guest {
		g := ReportedGuest(rows[listed.ID])
		g.SID, g.Node = kinds[listed.Type]+":"+listed.ID, listed.Node
		return g
	}), nil
}

// ReportedGuest is what a row of pve.RRDGuests says of its guest.
func ReportedGuest(row []string) Guest {
	if len(row) < 5 {
		return Guest{}
	}
	return Guest{Name: row[1], Running: row[2], Template: row[3] == "1"}
}

// sortedKeys is for stable messages.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
