package api

import (
	"bytes"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/pxrun/pxrun/internal/base/lists"
)

func (h handlers) metricsOperation() operation {
	op := get("", "getMetrics", "Metrics in the Prometheus text format. A scrape does not contact any cluster.")
	op.Pattern, op.media = "GET /metrics", "text/plain"
	return raw(op, func(w http.ResponseWriter, _ *http.Request, _ none) error {
		var text bytes.Buffer
		if err := h.gather(time.Now()).Write(&text); err != nil {
			return err
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = text.WriteTo(w) // fails only if the client has left
		return nil
	})
}

type gauges struct {
	*report.Gauges
	now time.Time
}

func (h handlers) gather(now time.Time) gauges {
	g := gauges{report.NewGauges(), now}
	elsewhere := h.Fleet.Runs(fleet.RunQuery{Limit: 1}).ByStatus
	schedules := h.Fleet.Schedules()
	for _, site := range h.Fleet.Sites() {
		runs := h.Fleet.Runs(fleet.RunQuery{Site: site.Name, Limit: 1}).ByStatus
		for status, n := range runs {
			elsewhere[status] = max(elsewhere[status]-n, 0) // a run may end between the two counts
		}
		g.site(site)
		g.runs(site.Name, runs, schedules)
	}
	g.runs("", elsewhere, nil)
	for _, c := range h.Fleet.Clusters() {
		g.cluster(c)
	}
	for _, s := range schedules {
		g.schedule(s)
	}
	for _, hook := range h.Webhooks.List() {
		g.webhook(hook)
	}
	return g
}

func (g gauges) site(s fleet.Site) {
	if s.Error != "" {
		g.AddCluster(report.Cluster{Site: s.Name, Err: errors.New(s.Error)})
	}
	g.AddBool("site_tick_error", "Whether this server fails to start the site's schedules.", s.TickError != "", "site", s.Name)
	g.AddBool("site_records_error", "Whether the runs of other controllers could not be read.", s.RecordsError != "", "site", s.Name)
}

func (g gauges) runs(site string, byStatus map[string]int, schedules []fleet.Schedule) {
	// An alert on a rise needs the zero before it.
	counts := map[string]int{string(journal.Running): 0, string(journal.Interrupted): 0, fleet.StatusWaiting: 0, string(event.Failed): 0}
	maps.Copy(counts, byStatus)
	for _, status := range slices.Sorted(maps.Keys(counts)) {
		g.Add("runs", "Recorded runs, by status.", float64(counts[status]), "site", site, "status", status)
	}
	waiting := counts[fleet.StatusWaiting]
	for _, s := range schedules {
		if q := s.Question; s.Site == site && q != nil && q.By == "" && q.Until.After(g.now) {
			waiting++
		}
	}
	g.Add("approvals_waiting", "Number of runs and schedules that wait for an approval.", float64(waiting), "site", site)
}

// cluster uses the last attempt, not the last good reading: a cluster that is gone must not look quorate.
func (g gauges) cluster(c fleet.Cluster) {
	if c.Checked.IsZero() {
		return
	}
	latest := c.Latest
	latest.Site, latest.Report.Cluster = c.Site, c.Name
	latest.LastSuccess = nil // the readings of the schedules have these times
	g.AddCluster(latest)
	labels := []string{"cluster", c.Name, "site", c.Site}
	g.AddBool("cluster_reachable", "Whether a node responded to the last attempt to read the cluster.", c.Health != fleet.HealthUnreachable, labels...)
	g.age("cluster_reading_age_seconds", "Time since a node of the cluster last responded.", c.Read, labels...)
}

func (g gauges) schedule(s fleet.Schedule) {
	labels := []string{"schedule", s.Name, "site", s.Site}
	g.Add("schedule_state", "Always 1. The label 'state' shows the current state of the schedule.", 1, append(labels, "state", s.State)...)
	g.age("schedule_reading_age_seconds", "Time since the schedule's state was read.", s.Read, labels...)
	g.timestamp("schedule_next_timestamp_seconds", "Time of the next scheduled run that is not skipped.", s.Next, labels...)
	known := !s.Read.IsZero() || !s.LastSuccess.IsZero()
	if known && s.State != "disabled" {
		g.AddLastSuccess(s.LastSuccess, labels...)
	}
	if len(s.History) > 0 {
		last := s.History[0]
		g.timestamp("schedule_last_timestamp_seconds", "End time of the last scheduled run, with its status.", last.Ended, append(labels, "status", string(last.Status))...)
	}
}

func (g gauges) webhook(hook webhook.Status) {
	if last, ok := lists.Find(hook.Deliveries, func(d webhook.Delivery) bool { return d.State != webhook.Superseded }); ok {
		g.timestamp("webhook_last_timestamp_seconds", "Arrival time of the last Git push. A label shows its state.",
			last.Received, "site", hook.Site, "state", string(last.State))
	}
}

func (g gauges) age(name, help string, t time.Time, labels ...string) {
	if !t.IsZero() {
		g.Add(name, help, max(g.now.Sub(t), 0).Seconds(), labels...)
	}
}

func (g gauges) timestamp(name, help string, t time.Time, labels ...string) {
	if !t.IsZero() {
		g.Add(name, help, float64(t.Unix()), labels...)
	}
}
