package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
)

// shortIDLength is how many characters of a run ID a terminal shows. The end of an ID is its random part.
const shortIDLength = 6

const noRuns = "There are no runs yet."

// writeRunsOfSite lists the runs of the current site, and says if that leaves out other runs.
func (a *app) writeRunsOfSite(store *journal.Store, most int) error {
	others := false
	runs, err := store.NewestWhere(most, func(id string) bool {
		own := store.InScope(id)
		others = others || !own
		return own
	})
	switch {
	case err != nil:
	case len(runs) > 0:
		err = a.writeBriefRuns(store, runs)
	case others:
		_, err = fmt.Fprintln(a.Out, "This site has no runs yet.")
	default:
		_, err = fmt.Fprintln(a.Out, noRuns)
	}
	if err == nil && others {
		_, err = fmt.Fprintln(a.Out, "Runs of other sites: pxrun runs --all"+a.stateFlag())
	}
	return err
}

// writeBriefRuns lists runs for a terminal, one line for each.
func (a *app) writeBriefRuns(store *journal.Store, runs []journal.Info) error {
	severalClusters := slices.ContainsFunc(runs, func(r journal.Info) bool { return r.Cluster != runs[0].Cluster })
	labAndReal := slices.ContainsFunc(runs, func(r journal.Info) bool { return r.Lab != runs[0].Lab })
	var rows [][]string
	var notes string
	for _, r := range runs {
		id := r.ID[max(len(r.ID)-shortIDLength, 0):]
		result := r.Status()
		var took, cluster, where, site string
		if r.Ended != nil {
			took = report.Duration(r.Elapsed())
		}
		if r.State == journal.Over && r.Ended != nil && r.Ended.Status == event.Changed {
			result = report.Count(r.Ended.Changes, "change")
		}
		if status := describeRunStatus(store, r); status != r.Status() {
			notes += id + ": " + status + "\n"
		}
		if severalClusters {
			cluster = r.Cluster
		}
		if labAndReal {
			where = map[bool]string{true: "lab", false: "real"}[r.Lab]
		}
		if !store.InScope(r.ID) {
			site = "other"
		}
		rows = append(rows, []string{id, briefTime(r.Created, a.Now()), r.Runbook, cluster, result, took, briefActor(r), where, site})
	}
	if runs[0].Lab && !labAndReal {
		notes += "These runs were " + report.InLab + ".\n"
	}
	head := []string{"run", "started", "runbook", "cluster", "result", "time", "by", "where", "site"}
	if err := report.Table(a.Out, head, rows, a.look(), "time", "by"); err != nil {
		return err
	}
	_, err := fmt.Fprint(a.Out, a.look().Fold(notes))
	return err
}

func briefTime(t, now time.Time) string {
	t = t.Local()
	now = now.Local()
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return "today " + t.Format("15:04")
	case t.After(now.AddDate(0, -6, 0)):
		return t.Format("Jan _2 15:04")
	}
	return t.Format(time.DateOnly)
}

// briefActor is the person who last started or resumed a run, or "schedule".
func briefActor(r journal.Info) string {
	who, schedule := r.Controller, r.Schedule
	if n := len(r.Resumed); n > 0 {
		who, schedule = r.Resumed[n-1].Controller, r.Resumed[n-1].Schedule
	}
	if schedule != "" {
		return "schedule"
	}
	person, _, _ := strings.Cut(who, "@")
	return person
}
