package verdict

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Entry is the record's entry for a guest that runs now.
func Entry(g guest.Guest, now time.Time) asfound.Guest {
	entry := asfound.Guest{Kind: string(g.Kind), Name: g.Name, Node: g.Node, Found: now.Unix()}
	if identity := cmp.Or(g.UUID, cmp.Or(g.MACs...)); identity != "" {
		entry.Identity = fmt.Sprintf("%.4x", sha256.Sum256([]byte(identity)))
	}
	return entry
}

// Cluster is a record, and the cluster that it is compared with.
type Cluster struct {
	Record *asfound.Record
	// Site has the guests, and in Nodes what runs on each node. Without Members, only Nodes is known.
	Site *guest.Site
	// Lives and Update are set by ReadTraces.
	Lives  incident.Lives
	Update incident.Progress
	Policy checks.Policy
	// CountsCrashes stands in for the incidents of a failed run, which are not stored unless a node has the update.
	CountsCrashes bool
}

// IsUp reports whether a guest certainly runs, so that no trace is needed to judge it.
func (c Cluster) IsUp(id int) bool {
	f := c.present(id)
	return f.Runs && !pve.PausedByError(f.Guest.Status) && f.Guest.Lock != "migrate"
}

// present returns the facts that need no traces.
func (c Cluster) present(id int) (f Facts) {
	found := c.Record.Guests[id]
	g, exists := c.Site.Guest(id)
	if exists && found.Is(Entry(g, time.Time{})) {
		runs, known := c.Site.Runs(g)
		if c.Site.Nodes[g.Node] == nil || c.Site.Nodes[g.Node].Err != nil { // The cluster's word outlasts a node for minutes.
			known = known && c.Site.Quorate && c.Site.Online(g.Node)
		}
		known = known && (g.Lock != "migrate" || g.Status != "unknown") // Its migration may have paused it.
		return Facts{Guest: g, Runs: runs && known, Silent: !known}
	}
	f.Guest = guest.Guest{ID: id, Kind: guest.Kind(found.Kind), Name: found.Name, Node: found.Node}
	if f.Gone = c.Site.Members != nil; f.Gone {
		return f
	}
	for name, n := range c.Site.Nodes {
		if n.Running[id] != "" {
			f.Guest.Node, f.Runs = name, true
		}
	}
	n := c.Site.Nodes[f.Guest.Node]
	f.Silent = n == nil || n.Err != nil
	return f
}

// longestPast bounds the read of the journal. The record has the causes of older outages.
const longestPast = 7 * 24 * time.Hour

// ReadTraces reads what Judge needs for some guests.
func (c *Cluster) ReadTraces(ctx context.Context, nodes []string, connect health.Connector, ids []int) {
	since := c.Record.Written
	for _, id := range ids {
		since = min(cmp.Or(since, c.Record.Guests[id].Found), c.Record.Guests[id].Found)
	}
	for _, began := range c.Record.Worked {
		since = min(since, began)
	}
	if !c.Site.Now.IsZero() {
		since = max(since, c.Site.Now.Add(-longestPast).Unix())
	}
	c.Lives = incident.ReadLives(ctx, nodes, connect, time.Unix(since, 0).Add(-time.Minute))
	if c.Site.From == "" {
		return
	}
	if conn, err := connect(ctx, c.Site.From); err == nil { // Without it, fewer guests count.
		c.Update = incident.ReadProgress(ctx, conn)
	}
}

// Upgraded reports whether the run had changed a node at a time.
func (c Cluster) Upgraded(node string, at time.Time) bool {
	began, worked := c.Record.Worked[node]
	return worked && c.Lives.Changed(node, time.Unix(began, 0), at)
}

// Judge returns the verdicts on some guests of the record.
func (c Cluster) Judge(ids []int) []Verdict {
	events := c.Lives.Events()
	return lists.Map(ids, func(id int) Verdict {
		found, f := c.Record.Guests[id], c.present(id)
		g := f.Guest
		f.Events = slices.Concat(events[""], events[key(g)])
		slices.SortStableFunc(f.Events, func(a, b incident.Event) int { return a.At.Compare(b.At) })
		f.Now, f.Written, f.Unread = c.Lives.Now(g.Node), time.Unix(c.Record.Written, 0), c.Lives.Unread(g.Node)
		f.Unanswered = c.Lives.Unanswered(g.Node)
		f.Task, f.StoppedForBackup = c.Lives.RunningTask(key(g), g.Lock == "backup"), g.Kind == guest.CT && c.Lives.StoppedForBackup(g.Node, id)
		f.Upgraded, f.Worked, f.Named = c.Upgraded, c.Record.Worked[g.Node] > 0, c.Update.Names(key(g), g.Node) || f.Silent
		v := Judge(found, f)
		if c.CountsCrashes && v.Cause == asfound.Crash && !v.Counted {
			f.Named = true
			v = Judge(found, f)
		}
		if f.Excuse = c.excuse(v); f.Excuse != "" {
			return Judge(found, f)
		}
		return v
	})
}

func (c Cluster) excuse(v Verdict) string {
	accepted := []checks.Problem{Problem(v.Guest)}
	switch {
	case !v.Difference:
		return ""
	case v.Found.MayStop:
		return "may_stop"
	case v.Cause == asfound.Offline:
		accepted = append(accepted, checks.Problem{Check: "offline", Node: v.Guest.Node})
	case v.Found.Stops && v.Failure != "" && !v.Guest.ByHA():
		accepted = append(accepted, pve.CannotStartProblem(key(v.Guest)))
	}
	if p, found := lists.Find(accepted, c.Policy.Allows); found {
		return p.Name()
	}
	return ""
}
