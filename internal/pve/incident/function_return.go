package incident

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// guestTools are the functions without which a guest cannot arrive on a node.
var guestTools = []string{"qm", "pct", "ha"}

// SuspectFunctions are the failed functions that must work. These are the functions of the baseline. The baseline of a
// rollback lacks what the update has broken, and manual work has no baseline, so some functions must then work anyway.
func SuspectFunctions(results map[string]function.Result, baseline NodeBaseline, rollback bool) []string {
	var required []string
	switch {
	case rollback:
		required = guestTools
	case baseline.Tried.IsZero():
		required = append([]string{function.API, function.Web}, guestTools...)
	}
	return lists.Filter(function.All(), func(name string) bool {
		_, worked := baseline.Works[name]
		certain := slices.Contains(required, name) && !results[name].Unclear
		return results[name].Failure != "" && (worked || certain)
	})
}

// retestEvery is the pause between two tests of a failed function.
const retestEvery = 15 * time.Second

// Retest repeats a test of functions until its result is final, because a node's daemons may still be starting.
// The last test is the one for which waited has reached the limit.
func Retest(
	ctx context.Context, sleep func(context.Context, time.Duration) error, limit time.Duration,
	test func(waited time.Duration) (final bool, err error),
) error {
	for waited := time.Duration(0); ; waited += retestEvery {
		if final, err := test(waited); final || err != nil || waited >= limit {
			return err
		}
		if err := sleep(ctx, retestEvery); err != nil {
			return err
		}
	}
}

// ReadProgress reads the record of an update outside a run. Without a readable record, the result has no baseline.
func ReadProgress(ctx context.Context, conn transport.Conn) (p Progress) {
	r, err := conn.Run(ctx, transport.Command{Argv: []string{"cat", health.UpdateFile}, Timeout: 20 * time.Second, Quiet: true})
	if err == nil {
		_ = json.Unmarshal(r.Stdout, &p) // the file is absent unless an update is unfinished
	}
	return p
}

// FindBrokenFunctions tests the named functions of a node outside a run. It returns the failures that are neither
// older than the cluster's update, nor accepted during that update. A required function has neither excuse.
func (p Progress) FindBrokenFunctions(ctx context.Context, conn transport.Conn, host string, names, required []string) ([]Incident, error) {
	results, now, err := function.Probe(ctx, conn, names)
	if err != nil {
		return nil, err
	}
	suspect := SuspectFunctions(results, p.Baseline.Nodes[host], p.RollingBack != nil)
	for _, name := range required {
		if results[name].Failure != "" && !results[name].Unclear {
			suspect = lists.AppendNew(suspect, name)
		}
	}
	broken := lists.Map(suspect, func(name string) Incident {
		f := function.Named(name)
		i := Incident{
			Kind: Function, Node: host, At: now, Seen: true, Function: name, subject: name,
			What: f.Title + " does not work: " + results[name].Failure, Look: f.Look,
		}
		i.Name = i.series()
		return i
	})
	return lists.Filter(broken, func(i Incident) bool {
		return slices.Contains(required, i.Function) || len(Open([]Incident{i}, p.Accepted)) > 0
	}), nil
}
