package scheduler

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This part of `pxrun schedule check` tries the site's own gates (checks that must pass before a run continues) and
// hooks (tasks that run at fixed points of a runbook), so that a broken one is found before an unattended run.

// checkGates tries the site's gates and hooks that a run of the schedule would meet.
func (k checker) checkGates(ctx context.Context, c *controller.Controller, sch schedule.Schedule) []Finding {
	results, err := c.TryGates(ctx, k.Request(sch))
	if err != nil {
		return []Finding{{CheckFailed, "gates and hooks of " + sch.Runbook, transport.Explain(err), "see " + k.command("schedule plan", sch.Name)}}
	}
	return gateFindings(results)
}

// gateFindings merges the hosts on which a gate or hook had the same result into one finding. It omits the readings of
// gates that pass.
func gateFindings(results []tryout.Result) []Finding {
	var kinds []Finding
	hosts := map[Finding][]string{}
	for _, r := range results {
		f := gateFinding(r)
		kinds = lists.AppendNew(kinds, f)
		if r.Host != "" {
			hosts[f] = lists.AppendNew(hosts[f], r.Host)
		}
	}
	findings := slices.Clone(kinds)
	for i, f := range kinds {
		if len(hosts[f]) > 0 {
			findings[i].Subject += " on " + strings.Join(hosts[f], ", ")
		}
	}
	return findings
}

func gateFinding(r tryout.Result) Finding {
	subject := "hook " + r.Path
	if r.Module == "gate" {
		subject = "gate " + r.Path
	}
	switch r.Outcome {
	case tryout.Pass:
		return passed(subject, "passes")
	case tryout.Retry:
		return Finding{Status: CheckWarning, Subject: subject, Detail: "the gate is closed (its check fails), so a run would wait: " + r.Reading}
	case tryout.Fail:
		return Finding{Status: CheckWarning, Subject: subject, Detail: "does not pass now: " + r.Reading}
	case tryout.Skipped:
		return Finding{Status: CheckSkipped, Subject: subject, Detail: r.Reading}
	default:
		return Finding{Status: CheckFailed, Subject: subject, Detail: r.Reading}
	}
}
