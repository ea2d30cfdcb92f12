package pkgarchive

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// differs reports whether a package is not as it was before an upgrade.
func (h Host) differs(e Entry) bool {
	now := h.installed[e.Name]
	return now.Version != e.Old.Version || now.unfinished
}

// happened reports whether an upgrade has changed the host. One that was taken back still counts, so that a second
// rollback does not go further. So does one whose note is damaged.
func (h Host) happened(r Record) bool {
	return len(r.Starts) > 0 && (r.RollbackBegun || len(r.Entries) == 0 || slices.ContainsFunc(r.Entries, h.differs))
}

func (h Host) upgrades() []Record { return lists.Filter(h.Records, h.happened) }

// LastUpgrade is when the installation of the host's last upgrade began, in seconds since 1970.
func (h Host) LastUpgrade() (at int64, found bool) {
	all := h.upgrades()
	if len(all) == 0 {
		return 0, false
	}
	return all[len(all)-1].Starts[0].At, true
}

// LastPatched is when pxrun last installed updates that were not rolled back. It is zero if no such upgrade is on record.
// Major upgrades and those of older releases have left only their summary.
func (h Host) LastPatched() time.Time {
	var at int64
	if !slices.Contains(h.runs(), h.lastRun) {
		at = h.lastAt
	}
	for _, r := range h.upgrades() {
		if !r.RollbackBegun {
			at = max(at, r.lastStart().At)
		}
	}
	if at == 0 {
		return time.Time{}
	}
	return time.Unix(at, 0).UTC()
}

// runs are those that have started apt on the host and are still on record.
func (h Host) runs() (runs []string) {
	for _, r := range h.Records {
		for _, start := range r.Starts {
			runs = lists.AppendNew(runs, start.Run)
		}
	}
	return runs
}

// UnknownRunOrPackages objects to a run or packages that no node of a cluster has on record. The run "" is the last.
func UnknownRunOrPackages(cluster []Host, run string, names []string) packages.Objections {
	var runs, upgraded []string
	unrecorded := ""
	last, _ := latest(cluster)
	for _, h := range cluster {
		runs = lists.AppendNew(runs, h.runs()...)
		if h.lastRun != "" && !slices.Contains(h.runs(), h.lastRun) && h.lastAt >= last.lastStart().At {
			unrecorded = h.lastRun
		}
		if len(names) > 0 {
			upgraded = append(upgraded, namesIn(h.Find(cluster, run))...)
		}
	}
	o := packages.Objection{Diagnosis: module.Diagnosis{
		Want: "a minor upgrade for which the old package versions were saved",
		Look: "less /var/log/apt/history.log", Fix: "install the old versions with the \"package\" module",
	}}
	if len(runs) > 0 {
		o.Fix = "set the \"run\" argument to one of " + strings.Join(runs, ", ") + ", or " + o.Fix
	}
	strangers := lists.Without(names, upgraded...)
	switch {
	case unrecorded != "" && (run == "" || run == unrecorded) && !slices.Contains(runs, unrecorded):
		o.Saw = "the upgrade of run " + unrecorded + " cannot be rolled back: it was a major upgrade, or " +
			"it was made by an older pxrun, or pxrun could not write to " + Dir
	case len(runs) == 0:
		o.Saw = "no upgrade is recorded in " + Dir
	case run != "" && !slices.Contains(runs, run):
		o.Saw = "no upgrade of run " + run + " is recorded in " + Dir
	case len(strangers) > 0:
		o.Saw = "the upgrade did not change " + strings.Join(strangers, ", ")
		o.Want = "packages that the upgrade changed"
		o.Fix = "correct the packages argument, " + o.Fix
	default:
		return nil
	}
	return packages.Objections{o}
}

func namesIn(records []Record) (names []string) {
	for _, r := range records {
		for _, e := range r.Entries {
			names = append(names, e.Name, bare(e.Name))
		}
	}
	return names
}

// latest is the last upgrade of a cluster, with its node. Without one it has no Starts.
func latest(cluster []Host) (last Record, on Host) {
	for _, node := range cluster {
		all := node.upgrades()
		if len(all) > 0 && all[len(all)-1].lastStart().At >= last.lastStart().At {
			last, on = all[len(all)-1], node
		}
	}
	return last, on
}

// since returns a run's upgrade of the host, and the later ones, which rest on it. It is empty if there was none.
func (h Host) since(run string) []Record {
	all := h.upgrades()
	if i := slices.IndexFunc(all, func(r Record) bool { return r.by(run) }); i >= 0 {
		return all[i:]
	}
	return nil
}

// Find returns the host's upgrades to take back for a run. For "" they are its part in the cluster's last upgrade.
func (h Host) Find(cluster []Host, run string) []Record {
	if run != "" {
		return h.since(run)
	}
	last, on := latest(cluster)
	for _, start := range last.Starts {
		if since := h.since(start.Run); since != nil {
			return since
		}
	}
	own := h.upgrades()
	if len(own) > 0 && h.sameUpgrade(own[len(own)-1], on, last) {
		return own[len(own)-1:]
	}
	return nil
}

// sameUpgrade reports whether another node has only caught up with the host, in a later run or night.
func (h Host) sameUpgrade(own Record, other Host, theirs Record) bool {
	if slices.ContainsFunc(own.Starts, func(s Start) bool { return other.since(s.Run) != nil }) {
		return false
	}
	shared := false
	for _, e := range theirs.Entries {
		reached := h.installed[e.Name].Version
		if mine, found := lists.Find(own.Entries, func(o Entry) bool { return o.Name == e.Name }); found {
			reached = mine.To
			shared = shared || mine.To == e.To
		}
		if reached != "" && !packages.AtLeast(reached, e.To) {
			return false
		}
	}
	return shared
}
