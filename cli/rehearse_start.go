package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// startsCluster reports whether a runbook is the built-in cluster_start, with the built-in cluster_stop beside it.
func startsCluster(doc *runbooks.Document, runbook string) bool {
	own := doc.RunbookNames()
	return runbook == "cluster_start" && !slices.Contains(own, runbook) && !slices.Contains(own, "cluster_stop")
}

// stopLab gives a rehearsal of cluster_start something to start: it stops the lab's cluster, and switches its nodes on again.
func (a *app) stopLab(ctx context.Context, made *lab.Lab, o runOptions, clock engine.Clock, signals *controller.Interrupts) error {
	var on []string
	for _, h := range made.Spec().Hosts {
		if h.PVE != "" && made.Machine(h.Name).Powered() {
			on = append(on, h.Name)
		}
	}
	r := o.request(a)
	r.Runbook, r.Arguments = "cluster_stop", []string{"force=true", `ignore=["nodes","quorum","guests","ceph","gates"]`}
	c := a.controller(o.network)
	c.View.Info("Stopping the simulated cluster first.")
	if _, err := c.Apply(ctx, r, signals); err != nil {
		return err
	}
	const patience = 600 // seconds
	for waited := 0; slices.ContainsFunc(on, func(name string) bool { return made.Machine(name).Powered() }); waited++ {
		if waited == patience {
			return fmt.Errorf("the simulated nodes did not power off within %d seconds", patience)
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	for _, name := range on {
		made.Machine(name).PowerOn()
	}
	c.View.Info("The simulated nodes were powered off and on again.")
	return nil
}
