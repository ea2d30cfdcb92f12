package rollbacks

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// An upgrade run can be rolled back by itself or by later runs, on some hosts or on all. This file collects those
// rollbacks from the runs' events, and describes them for lists and reports. A parameter named upgrade is the ID of the
// upgrade's run, and upgraded lists the hosts on which that run has installed the update.

// Restoring is recorded when a host begins to roll upgrades back.
type Restoring struct {
	// Upgrades are the runs that installed them.
	Upgrades []string `json:"upgrades"`
	// Partial says that only the kernel or some packages are rolled back.
	Partial bool `json:"partial,omitempty"`
}

// Kind names the record.
func (Restoring) Kind() string { return "restoring" }

// Rollback is what one run has rolled back of one upgrade.
type Rollback struct {
	Run     string   `json:"run"`
	Hosts   []string `json:"hosts,omitempty"`
	Partial bool     `json:"partial,omitempty"`
	// Finished is false while that run is running, and if it has failed or was interrupted.
	Finished bool `json:"finished"`
}

// RollbacksIn returns the hosts and extent of a run's rollbacks, by the ID of the upgrade.
func RollbacksIn(h History) map[string]Rollback { return h.rollbacks }

// withRestoring adds a host to the rollback of each upgrade in r. It copies the map, which earlier values of h share.
func (h History) withRestoring(host string, r Restoring) History {
	all := map[string]Rollback{}
	maps.Copy(all, h.rollbacks)
	for _, upgrade := range r.Upgrades {
		hosts := lists.AppendNew(slices.Clone(all[upgrade].Hosts), host)
		slices.Sort(hosts)
		all[upgrade] = Rollback{Hosts: hosts, Partial: r.Partial}
	}
	h.rollbacks = all
	return h
}

// Fate lists the rollbacks of one upgrade, the oldest first. An upgrade that has any cannot be resumed.
type Fate []Rollback

// On returns the last rollback of a host; the zero value if there is none.
func (f Fate) On(host string) (last Rollback) {
	for _, r := range f {
		if slices.Contains(r.Hosts, host) {
			last = r
		}
	}
	return last
}

// Remaining returns those of the upgraded hosts that still have the update, or a part of it.
func (f Fate) Remaining(upgraded []string) []string {
	return lists.Filter(upgraded, func(host string) bool { return !f.On(host).Finished || f.On(host).Partial })
}

// Unfinished returns the run ID of the last rollback if that rollback has not finished, and otherwise "".
func (f Fate) Unfinished() string {
	if len(f) == 0 || f[len(f)-1].Finished {
		return ""
	}
	return f[len(f)-1].Run
}

// ByOthers reports whether a run other than the upgrade itself has begun a rollback.
func (f Fate) ByOthers(upgrade string) bool {
	return slices.ContainsFunc(f, func(r Rollback) bool { return r.Run != upgrade })
}

// Label is a few words for a list of runs; "" without a rollback.
func (f Fate) Label(upgraded []string) string {
	switch {
	case len(f) == 0:
		return ""
	case f.Unfinished() != "":
		return "rollback unfinished"
	case len(f.Remaining(upgraded)) > 0:
		return "partly rolled back"
	}
	return "rolled back"
}

// Text has a clause for each rollback of an upgrade, except an unfinished one that later runs have taken over.
func (f Fate) Text(upgrade string) string {
	current := lists.Filter(f, func(r Rollback) bool {
		stillLast := slices.ContainsFunc(r.Hosts, func(host string) bool { return f.On(host).Run == r.Run })
		return r.Finished || stillLast || len(r.Hosts) == 0
	})
	return strings.Join(lists.Map(current, func(r Rollback) string { return r.text(upgrade) }), "; ")
}

func (r Rollback) text(upgrade string) string {
	what := "the update"
	if r.Partial {
		what = "a part of the update"
	}
	if len(r.Hosts) > 0 {
		what += " on " + humanize.Few(r.Hosts, 6)
	}
	switch {
	case r.Run == upgrade:
		return "the run itself rolled back " + what
	case r.Finished:
		return "run " + r.Run + " rolled back " + what
	}
	return "run " + r.Run + " started to roll back " + what + ", but has not finished"
}

// Ways returns the commands to suggest for an upgrade that was rolled back. flags are the command-line flags that
// select the site.
func (f Fate) Ways(upgrade, runbook, cluster string, upgraded []string, flags string) (ways []Way) {
	if run := f.Unfinished(); run != "" {
		return []Way{{"To see the progress of the rollback, and how to continue it:", "pxrun runs show " + run + flags}}
	}
	if cluster != "" {
		flags = " --cluster " + cluster + flags
	}
	if rest := f.Remaining(upgraded); len(rest) > 0 {
		lead := "To roll back the rest of the update on " + strings.Join(rest, ", ") + ":"
		ways = []Way{{lead, Command + " --arg run=" + upgrade + flags}}
	}
	if runbook != UpgradeRunbook {
		return ways
	}
	return append(ways, Way{"A new upgrade skips the versions that were rolled back:", "pxrun apply " + runbook + flags})
}
