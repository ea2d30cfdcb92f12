package web

import (
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

func templateFuncs(a assets, lab bool) template.FuncMap {
	return template.FuncMap{
		"asset": a.url, "path": pathOf, "tone": tone, "diffTone": diffTone, "size": guest.FormatBytes, "join": strings.Join,
		"count": report.Count, "duration": report.Duration, "clean": report.Clean, "quote": drift.Quote,
		"clusterPage": report.NewClusterPage, "planPage": report.NewPlanPage, "changelogPage": report.NewChangelogPage,
		"lab": func() bool { return lab }, "advice": markAdvice, "risk": remedy.ChoiceRisk, "offers": offersOf,
		"nodeTone": nodeTone, "runStatus": runStatus, "readinessPage": report.NewReadinessPage,
		"blank":    blank.FindString,
		"relative": func(t time.Time) string { return relative(time.Until(t)) },
		"date":     func(t time.Time) string { return date(t.Local(), time.Now()) },
		"zone":     func() string { return zone(time.Now()) }, "localTimes": localTimes, "sentence": humanize.Sentence, "finding": finding,
		"stamp": func(t time.Time) string { return t.Format(time.RFC3339Nano) },
	}
}

func pathOf(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		b.WriteString("/" + url.PathEscape(s))
	}
	return b.String()
}

// withQuery deletes the empty values of the query.
func withQuery(path string, query url.Values) string {
	maps.DeleteFunc(query, func(key string, _ []string) bool { return query.Get(key) == "" })
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// tone is the class that colours the state of a run, cluster, plan, schedule or act.
func tone(state any) string {
	switch fmt.Sprint(state) {
	case "ok", "changed", "done", "approved", "applied", "empty", "upgraded":
		return "ok"
	case "running", "planning", "starting", "queued", "ready", "soaking":
		return "active"
	case "waiting", "stopping", "warning", "paused", "refused", "rejected", "cancelled", "deferred", "missed", "overdue", "started", "held":
		return "warn"
	case "failed", "error", "critical", "unreachable", "interrupted", "blocked":
		return "bad"
	}
	return "dim"
}

// runStatus is the word on a run's badge. A person's refusal of an approval is no failure.
func runStatus(r fleet.Run) string {
	if r.RejectedBy != "" {
		return "rejected"
	}
	return r.Status
}

func diffTone(line string) string {
	switch {
	case strings.HasPrefix(line, "+"):
		return "ok"
	case strings.HasPrefix(line, "-"):
		return "bad"
	}
	return ""
}

// relative has no seconds, so that a quiet page stays still.
func relative(ahead time.Duration) string {
	text := "<1m"
	switch d := ahead.Abs(); {
	case d >= 48*time.Hour:
		text = fmt.Sprintf("%dd", int(d.Hours())/24)
	case d >= 2*time.Hour:
		text = fmt.Sprintf("%dh", int(d.Hours()))
	case d >= time.Minute:
		text = fmt.Sprintf("%dm", int(d.Minutes()))
	}
	if ahead > 0 {
		return "in " + text
	}
	return text + " ago"
}

func date(t, now time.Time) string {
	if t.Year() != now.Year() {
		return t.Format("Mon 2 Jan 2006 15:04 MST")
	}
	return t.Format("Mon 2 Jan 15:04 MST")
}

// zone names the time zone of all pages, which is the server's.
func zone(now time.Time) string {
	if _, offset := now.Zone(); offset == 0 && now.Format("MST") == "UTC" {
		return "UTC"
	}
	return now.Format("MST (UTC-07:00)")
}

var scheduleTime = lazy.Compile(`\b[A-Z][a-z]{2} \d{4}-\d\d-\d\d \d\d:\d\d (?:[A-Z]+|[+-]\d+)`)

// localTimes converts the times in a text that a schedule has written in its own zone, perhaps long ago on another controller.
func localTimes(timezone, text string) string {
	location, err := time.LoadLocation(timezone)
	if err != nil {
		return text
	}
	return scheduleTime.ReplaceAllStringFunc(text, func(stamp string) string {
		t, err := time.ParseInLocation(schedule.TimeLayout, stamp, location)
		if err != nil || t.In(location).Format(schedule.TimeLayout) != stamp { // it is of another zone
			return stamp
		}
		return date(t.Local(), time.Now())
	})
}

// plainStart matches a first word that can take a capital. Any other may be the name of a node, storage or program.
var plainStart = lazy.Compile(`^(the|an?|no|it|its|in|run|guests?|nodes?|locked:) `)

// finding is what was seen, and where.
func finding(f pve.Finding) string {
	text := humanize.Sentence(f.Saw)
	if f.Node != "" && !strings.HasPrefix(text, f.Node) {
		return f.Node + ": " + text
	}
	if plainStart.MatchString(text) {
		return strings.ToUpper(text[:1]) + text[1:]
	}
	return text
}
