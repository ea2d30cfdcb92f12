package gates

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// hostOf is the inventory's name of a member.
func (f Facts) hostOf(name string) string { return pve.HostOf(f.States, name) }

func (f Facts) inMaintenance(name string) bool {
	if f.HA == nil || f.HA.Manager == nil {
		return false
	}
	return f.HA.Manager.Nodes[name] == "maintenance" || slices.Contains(f.HA.Manager.Maintenance, name)
}

// Absent names the problems of the other members that are down or do not answer, by their names in the cluster.
func (f Facts) Absent(away []string) map[string]checks.Problem {
	absent := map[string]checks.Problem{}
	for _, s := range f.States {
		if s.Err != nil && s.Host != f.Node {
			absent[s.Name()] = pve.UnreachableProblem(s.Host)
		}
	}
	for _, name := range slices.Concat(f.Offline, f.down(Options{Away: away})) {
		absent[name] = pve.AbsenceProblem(f.States, name)
	}
	return absent
}

// ifOffline is the cause of what a member lacks, if the member is switched off.
func ifOffline(absence checks.Problem) []checks.Problem {
	if absence.Check != checks.Offline {
		return nil
	}
	return []checks.Problem{absence}
}

// absences has the worst that is true of each member: in maintenance, about to go down, or absent.
func (f Facts) absences(o Options) map[string]fault {
	all := map[string]fault{}
	for _, name := range lists.Filter(f.conf().Names(), f.inMaintenance) {
		all[name] = fault{problem: pve.MaintenanceProblem(f.hostOf(name)), saw: name + " is in maintenance", standing: true}
	}
	for name, p := range f.Absent(o.Away) {
		saw := name + " is down"
		if p.Check == pve.UnreachableProblem(name).Check {
			saw = name + " is not responding"
		}
		all[name] = fault{problem: p, saw: saw, standing: true}
	}
	for _, s := range f.States {
		if run, since, yes := s.GoingDown(); yes {
			ago := humanize.Span(since.Round(time.Second))
			saw := fmt.Sprintf("%s is about to go down: run %s requested its reboot %s ago", s.Name(), run, ago)
			all[s.Name()] = fault{problem: pve.MembershipProblem(s.Host), saw: saw}
		}
	}
	return all
}

// others looks for nodes that are down or in maintenance without this run's doing.
func (f Facts) others(o Options) Verdict {
	const want = "no other node down or in maintenance, except the nodes that this run is working on"
	const look = "cat /etc/pve/.members; ha-manager status"
	if f.HA == nil {
		return closed(Others, "no quorate node could report which nodes are in maintenance", want, look, "")
	}
	if why := unread(f.HA, "manager"); why != "" {
		return closed(Others, why, want, look, "")
	}
	absent, away := f.absences(o), f.namesIn(o.Away)
	var bad faults
	for _, name := range slices.Sorted(maps.Keys(absent)) {
		ours := f.inMaintenance(name) && slices.Contains(f.namesIn(o.Ours), name)
		if name != f.own() && !slices.Contains(away, name) && !ours {
			bad = append(bad, absent[name])
		}
	}
	if len(bad) > 0 {
		return bad.closing(Others, want, look, "bring that node online and out of maintenance")
	}
	saw := "all other nodes are online"
	if len(away) > 0 {
		saw = "all other nodes except " + strings.Join(away, ", ") + " are online"
	}
	return open(Others, saw, want)
}

// scheduleHorizon covers a night's work. A longer run sees a later shutdown before one of its next nodes.
const scheduleHorizon = 12 * time.Hour

// scheduledReboots has a closed gate if a node will go down by itself, with its guests and its vote. The node's own reboot cancels its schedule.
func (f Facts) scheduledReboots(o Options) []Verdict {
	var due faults
	for _, s := range f.States {
		rebootsNow := s.Host == f.Node && o.GoesDown && o.Empty
		if s.ShutsDownWithin(scheduleHorizon) && !rebootsNow && !slices.Contains(o.Away, s.Host) {
			found := due.add(checks.Problem{Check: "scheduled_reboot", Node: s.Host},
				s.Name()+" has a reboot or shutdown scheduled for "+s.Shutdown.UTC().Format("2006-01-02 15:04 UTC"))
			found.lasting, found.standing = true, true
			found.fix = "cancel it; on " + s.Name() + ": shutdown -c"
		}
	}
	if len(due) == 0 {
		return nil
	}
	return []Verdict{due.closing(Others, "no node that goes down by itself during the work", "shutdown --show", "")}
}
