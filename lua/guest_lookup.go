package lua

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
)

// This file declares cluster:guests and cluster:guest, with which scripts find VMs and containers. In each Call,
// args[0] is the cluster, and the other arguments have already been checked against Params.

func clusterGuests() Func {
	return Func{
		Name: "guests", Doc: "The VMs and containers, sorted by ID. If you pass a filter, a guest must match every condition in the filter.",
		Params: []Param{{Name: "filter", Type: typeTable, Optional: true, Doc: "conditions", Fields: []Param{
			{Name: "name", Type: typeText, Optional: true, Doc: "a name, or a pattern with * and ?"},
			{Name: "kind", Type: typeText, Optional: true, Doc: `"vm" or "ct"`},
			{Name: "node", Type: typeText + "|host", Optional: true, Doc: "the guest's node"},
			{Name: "status", Type: typeText, Optional: true, Doc: `"running", "stopped", …`},
			{Name: "tag", Type: typeText, Optional: true, Doc: "one of the guest's tags"},
			{Name: "pool", Type: typeText, Optional: true, Doc: "the guest's pool"},
			{Name: "template", Type: typeBool, Optional: true, Doc: "whether the guest is a template"},
			{Name: "ha", Type: typeBool, Optional: true, Doc: "whether the HA manager manages the guest"},
		}}},
		Returns: []Param{{Name: "guests", Type: "guest[]", Doc: "the guests; may be empty"}}, Errors: "no node can be read",
		Example: `for _, g in ipairs(cluster():guests({tag = "postgres", status = "running"})) do print(g.name, g.node) end`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			c, filter := args[0].(clusterObject), args[1].(map[string]Value)
			if kind := filter["kind"]; kind != nil && kind != "vm" && kind != "ct" {
				return nil, fmt.Errorf(`invalid kind %q: use "vm" or "ct"`, kind)
			}
			pattern, _ := filter["name"].(string)
			if _, err := path.Match(pattern, ""); err != nil {
				return nil, fmt.Errorf("name: %q is not a valid pattern", pattern)
			}
			all, err := c.Guests(ctx)
			chosen := []Value{}
			for _, fields := range all {
				if guestMatches(fields, filter) {
					chosen = append(chosen, guestObject{c.Guest(fields)})
				}
			}
			return []Value{chosen}, err
		},
	}
}

func guestMatches(fields, filter map[string]Value) bool {
	for key, want := range filter {
		if want == nil {
			continue
		}
		var match bool
		switch key {
		case "tag":
			match = slices.Contains(fields["tags"].([]string), want.(string))
		case "name":
			match, _ = path.Match(want.(string), fields["name"].(string)) // the pattern has been checked
		default:
			match = Show(fields[key]) == Show(want)
		}
		if !match {
			return false
		}
	}
	return true
}

func clusterGuest() Func {
	return Func{
		Name: "guest", Doc: "Finds a guest by ID or name. To read many guests, call cluster:guests once instead.",
		Params:  []Param{{Name: "which", Type: typeNumber + "|" + typeText, Doc: "the guest's ID or name"}},
		Returns: []Param{{Name: "guest", Type: typeGuest, Doc: "the guest"}},
		Errors:  "no node can be read; no guest matches, or several guests match", Example: `print(cluster():guest("db").node)`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			c, which := args[0].(clusterObject), Show(args[1])
			all, err := c.Guests(ctx)
			if err != nil {
				return nil, err
			}
			var found []Value
			var names []string
			for _, fields := range all {
				names = append(names, fields["name"].(string))
				if Show(fields["id"]) == which || fields["name"] == args[1] {
					found = append(found, guestObject{c.Guest(fields)})
				}
			}
			switch len(found) {
			case 0:
				return nil, fmt.Errorf("cluster %s has no guest %q.%s", c.Name(), which, diag.DidYouMean(which, names))
			case 1:
				return found, nil
			}
			return nil, fmt.Errorf("%d guests match %q; use the guest's ID", len(found), which)
		},
	}
}
