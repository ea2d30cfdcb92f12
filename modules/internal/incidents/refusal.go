package incidents

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

const gate = "an incident stops the update"

const (
	fixForward = "find out whether the update is the cause. If so, wait for a fixed version and apply anew: " +
		"a resume keeps the old one"
	fixBack     = "find out whether the update is the cause. If so, take it back: "
	fixRollback = "find its cause: the update that is taken back does not explain it"
)

// CheckNames validates the argument accept_incidents.
func CheckNames(accept []string) error {
	var errs []error
	for i, name := range accept {
		if err := incident.CheckName(name); err != nil {
			errs = append(errs, schema.At(fmt.Sprintf("accept_incidents[%d]", i), err))
		}
	}
	return errors.Join(errs...)
}

// refusal is one for all incidents, so that one override accepts them. down names the guests that they have left
// down, and updated has the packages by node.
func refusal(open []incident.Incident, down []string, updated map[string][]string, accepted []string, fix string) error {
	if len(open) == 0 {
		return nil
	}
	var looks []string
	got := map[string][]string{}
	for _, i := range open {
		if i.Node != "" && i.Kind != incident.Unread {
			got[i.Node] = i.Packages
		}
		if i.Look != "" && len(looks) < 3 {
			looks = lists.AppendNew(looks, strings.TrimPrefix("on "+i.Node+": "+i.Look, "on : "))
		}
	}
	maps.Copy(got, updated)
	events := slices.Compact(lists.Map(open, incident.Incident.Event))
	return module.Refusals{permit.With(&module.Refusal{
		Gate: gate,
		Saw:  strings.Join(slices.Concat(events, down, whoGotWhat(got)), "\n"),
		Want: "no incident since the update began",
		Look: strings.Join(looks, "\n"),
		Fix:  fix,
	}, override(slices.Concat(accepted, names(open))))}
}

func override(accept []string) permit.Permission { return permit.List("accept_incidents", accept...) }

// whoGotWhat has one line for the nodes that got the same packages.
func whoGotWhat(got map[string][]string) []string {
	var lines []string
	nodes := slices.Sorted(maps.Keys(got))
	for _, node := range nodes {
		alike := lists.Filter(nodes, func(other string) bool { return slices.Equal(got[other], got[node]) })
		if alike[0] == node {
			lines = append(lines, incident.Got(strings.Join(alike, ", "), got[node]))
		}
	}
	return lines
}
