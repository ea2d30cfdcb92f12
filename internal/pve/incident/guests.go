package incident

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

func keyOf(g health.Guest) string { return g.Type + strconv.Itoa(g.ID) }

func (r Reading) guest(key string) health.Guest {
	return lists.First(r.Report.GuestList, func(g health.Guest) bool { return keyOf(g) == key })
}

// describe makes "vm 100 (web01)" of "vm100".
func (r Reading) describe(key string) string {
	text := key[:2] + " " + key[2:]
	if name := r.guest(key).Name; name != "" {
		text += " (" + name + ")"
	}
	return text
}

// pausedGuests are the VMs that QEMU has stopped.
func (s search) pausedGuests() (all []candidate) {
	for _, g := range s.Report.GuestList {
		if g.PausedByError() {
			all = append(all, candidate{fault: g.Status, Incident: Incident{
				Kind: Paused, Node: g.Node, At: s.now(), Seen: true, subject: keyOf(g), trouble: "paused:" + keyOf(g),
				What: s.describe(keyOf(g)) + " is paused because of an error: " + g.Status,
				Look: "qm status " + strconv.Itoa(g.ID) + " --verbose",
			}})
		}
	}
	return all
}

func (s search) failedStarts(n node) (all []candidate) {
	for _, t := range n.tasks {
		if t.starts() && t.Failed() && s.afterMark(n, t.End) {
			all = append(all, candidate{node: &n, task: t, failure: t.Result, fault: s.gist(t.Result), Incident: Incident{
				Kind: Start, Node: n.host, At: t.End, subject: t.guest(), trouble: "start:" + t.guest(),
				What: s.describe(t.guest()) + " failed to start: " + t.Result, Look: t.look(),
				state: checks.Problem{Causes: s.startCauses(t)}, Attempt: s.startAttempt(t),
			}})
		}
	}
	return all
}

// After such a failed migration, the VM stays where it runs.
func (s search) olderQEMU(c candidate) bool {
	return strings.Contains(c.failure, "is too old to run machine type") && s.arrives(c.task)
}

func (s search) invalidGuest(c candidate) bool {
	broke := containsAny(c.failure, "fail", "timeout", ".pm line ") // else Proxmox VE has refused its configuration
	return !s.mark.ran(c.subject) && (!broke || strings.Contains(c.failure, "does not exist"))
}

// startCauses lets the acceptance of a guest that cannot start cover its failed start, but not a failed migration.
func (s search) startCauses(start task) []checks.Problem {
	if s.arrives(start) {
		return nil
	}
	return []checks.Problem{pve.CannotStartProblem(start.guest()), pve.GuestDownProblem(start.guest())}
}

// arrives reports whether a start is part of a live migration.
func (s search) arrives(start task) bool { return s.anyTask(start.isDuringLive) }

// isDuringLive reports whether a task begins during a live migration of its guest. The clocks of two nodes may differ a little.
func (t task) isDuringLive(migration task) bool {
	const skew = 5 * time.Second
	begun := !migration.Start.After(t.Start.Add(skew))
	over := !migration.End.IsZero() && migration.End.Before(t.Start.Add(-skew))
	return migration.Kind == "qmigrate" && migration.ID == t.ID && begun && !over
}

// failingStarts are the guests that do not run, and whose last start has failed.
func (r Reading) failingStarts() (failing []candidate) {
	last := map[string]task{}
	var running []string
	for _, n := range r.nodes {
		running = append(running, n.running...)
		for _, t := range n.tasks {
			if t.starts() && !t.Start.Before(last[t.guest()].Start) {
				last[t.guest()] = t
			}
		}
	}
	for guest, t := range last {
		if t.Failed() && !slices.Contains(running, guest) {
			failing = append(failing, candidate{Incident: Incident{trouble: "start:" + guest}, fault: r.gist(t.Result)})
		}
	}
	return failing
}

// LeftDown names the guests that ran at a mark and do not run now, on the nodes that an incident has restarted.
func (r Reading) LeftDown(since Baseline, incidents []Incident) (lines []string) {
	for _, n := range r.nodes {
		restarted := slices.ContainsFunc(incidents, func(i Incident) bool { return i.Kind == Boot && i.Node == n.host })
		if !restarted || n.silent != "" || len(n.unread) > 0 {
			continue
		}
		for _, g := range r.Report.GuestList {
			if g.Node == n.hostname && since.ran(keyOf(g)) && !slices.Contains(n.running, keyOf(g)) {
				lines = append(lines, n.host+": "+r.describe(keyOf(g))+" was running before, but is not running now")
			}
		}
	}
	return lines
}
