package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc/iter"
)

// undeclared are the members of the cluster that the site lacks.
func (s *stopping) undeclared() []string { return without(s.site.Names(), s.all) }

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return slices.Contains(others, n) })
}

// closed are the gates that are closed, by name.
func (s *stopping) closed(c *ceph.Cluster, silence error) (names []string, all module.Refusals) {
	add := func(name, saw, want, look string) {
		names = append(names, name)
		all.Add(permit.With(&module.Refusal{
			Gate: stopGate, Saw: saw, Want: want, Look: look,
		}, permit.List("ignore", name)))
	}
	if len(s.away) > 0 {
		add("nodes", fmt.Sprintf("no answer from %s: %v", strings.Join(s.away, ", "), s.why), "all nodes answer", "pxrun status")
	}
	if others := s.undeclared(); len(others) > 0 {
		add("nodes", "the site does not declare "+strings.Join(others, ", "), "all members are in the site", "pvecm nodes")
	}
	if !s.quorate() {
		saw := errNoQuorum.Error()
		if s.HA && !s.args.Urgent() {
			saw += ": HA cannot stop, and the watchdog resets a node with HA guests within a minute"
		}
		add("quorum", saw, "quorum", "pvecm status")
	}
	if why := s.site.Missing("configs"); why != "" {
		add("guests", why, "all guests can be read", "pxrun status")
	}
	for _, id := range s.args.Last {
		if _, exists := s.site.Guest(id); !exists && s.quorate() {
			add("guests", fmt.Sprintf("last names guest %d, which does not exist", id), "the guests in last exist", "pxrun status")
		}
	}
	for _, g := range s.guests(s.runs) {
		if why := cmp.Or(g.Lock, map[bool]string{true: "paused"}[g.Paused()]); why != "" {
			add("guests", fmt.Sprintf("%s is busy: %s", g, why), "no running guest is locked or paused", fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID))
		}
	}
	if silence != nil {
		add("ceph", silence.Error(), "a healthy Ceph", "ceph -s")
	} else if c != nil {
		var complaints []string
		for _, complaint := range c.Status.Unmuted() {
			if !gates.Harmless(complaint.Check, false, nil) {
				complaints = append(complaints, complaint.String())
			}
		}
		if unclean := c.Status.Clean(); unclean != "" {
			complaints = append(complaints, unclean)
		}
		if len(complaints) > 0 {
			add("ceph", "Ceph: "+strings.Join(complaints, "; "), "a healthy Ceph", "ceph health detail")
		}
	}
	return names, all
}

// siteGates are the gate blocks to ask, for the nodes that answer. A stop that is half done would close them itself.
func (s *stopping) siteGates(t module.Target) []module.Gate {
	all := slices.DeleteFunc(module.GatesOf(t), func(g module.Gate) bool { return slices.Contains(s.away, g.Host) })
	if len(all) == 0 || slices.Contains(s.args.Ignore, "gates") {
		return nil
	}
	if down := s.guests(func(g guest.Guest) bool { return s.record.Has(power.Ran, g.SID()) && !s.runs(g) }); len(down) > 0 {
		t.Warn("", fmt.Sprintf("the site's gates are not asked: guests are still down from the stop of %s", s.record.Since()))
		return nil
	}
	return all
}

// askGates asks all at once, and returns those that are closed.
func askGates(ctx context.Context, all []module.Gate) module.Refusals {
	closed := iter.Mapper[module.Gate, *module.Refusal]{MaxGoroutines: len(all)}.Map(all, func(g *module.Gate) *module.Refusal {
		err := g.Ask(ctx)
		if err == nil {
			return nil
		}
		r := module.Refusal{Saw: err.Error()}
		if said, ok := errors.AsType[*module.Refusal](err); ok {
			r = *said
		}
		r.Host, r.Gate, r.Fix = g.Host, stopGate, ""
		permit.Offer(&r, permit.List("ignore", "gates"))
		r.Saw = fmt.Sprintf("the gate %q is closed: %s", g.Name, r.Saw)
		return &r
	})
	return slices.DeleteFunc(closed, func(r *module.Refusal) bool { return r == nil })
}
