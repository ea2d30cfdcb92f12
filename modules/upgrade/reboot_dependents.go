package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks who depends on a host that reboots. A node's own cluster is left to the node's gates, which know its drain.

func inquiryAbout(t module.Target, host string, stay []string) gates.Inquiry {
	q := gates.AboutHost(t, host)
	q.Stay = stay
	if block := t.Block(); block != nil {
		q.Along = block.Away
	} else {
		q.Along = lists.Without(t.Tasks().TaskHosts(), host)
	}
	return q
}

// previewDependents refuses the plan of a reboot that would harm others. It only warns if the run may not meet the problem.
func previewDependents(ctx context.Context, t module.Target, args rebootArgs, d decision) (refusals module.Refusals) {
	if t.Performing() || d.dependsOnEarlierTasks() && d.expected.Likelihood == module.RebootNotExpected {
		return nil
	}
	host := t.Host().Name
	for _, v := range inquiryAbout(t, host, args.Guests).Look(ctx) {
		condition := ""
		switch {
		case d.dependsOnEarlierTasks() && d.expected.Likelihood != module.RebootCertain:
			condition = "if a reboot is needed"
		case forecast.Of(t).On(nodesOfOtherClusters(t)...).Some(mayOpenGates):
			condition = unlessRepaired
		}
		refusals = append(refusals, reportPreview(t, v, host, "reboot "+host, condition)...)
	}
	return refusals
}

func nodesOfOtherClusters(t module.Target) (nodes []string) {
	for _, c := range t.Site().Clusters {
		if c.Name != t.Host().Cluster {
			nodes = append(nodes, c.Nodes...)
		}
	}
	return nodes
}

// awaitDependents waits for the backups that need a host, and refuses if anything else depends on the host. A drained node
// waits only as long as o says, because its guests may be down (yieldToBackup).
func awaitDependents(ctx context.Context, t module.Target, host string, o gateOptions) (_ module.Refusals, waited bool, _ error) {
	q := inquiryAbout(t, host, o.Stay)
	if !q.IsNode() || t.Block() == nil {
		o.BackupWait = gates.BackupWait(t)
	}
	left, waited, err := q.Await(ctx, t, o.Settle, o.BackupWait)
	return left.Refusals(t, host, o.Gate), waited, err
}

// mayReboot is mayGoDown for a reboot. Either check may wait, so the dependents are asked again if the gates have waited.
func mayReboot(ctx context.Context, t module.Target, host string, o gateOptions) (refusals module.Refusals, waited bool, err error) {
	if refusals, waited, err = awaitDependents(ctx, t, host, o); len(refusals) > 0 || err != nil {
		return refusals, waited, err
	}
	o.Reboots = true
	refusals, gatesWaited, err := mayGoDown(ctx, t, host, o)
	if !gatesWaited || len(refusals) > 0 || err != nil {
		return refusals, waited || gatesWaited, err
	}
	left, _, err := inquiryAbout(t, host, o.Stay).Await(ctx, t, 0, 0)
	return left.Refusals(t, host, o.Gate), true, err
}
