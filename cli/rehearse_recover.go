package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/runbooks"
)

// lossesObject ends the output of rehearse recover --json.
type lossesObject struct {
	Type   string          `json:"type"` // losses
	Losses []snapshot.Loss `json:"losses"`
	// Incomplete says why recover_complete has failed.
	Incomplete string `json:"incomplete,omitempty"`
	Uncompared string `json:"uncompared"`
}

// listLosses completes a rehearsed recovery, and prints how its cluster differs from the real one.
func (a *app) listLosses(ctx context.Context, o rehearseOptions, old *snapshot.Snapshot, doc *runbooks.Document) error {
	const noList = "Cannot list what a recovery would lose: "
	if old.Census == nil {
		a.note(noList + "the snapshot does not contain the settings. Take a new snapshot while all nodes are reachable: pxrun snapshot --backups")
		return nil
	}
	result := lossesObject{Type: "losses", Losses: []snapshot.Loss{}, Uncompared: snapshot.Uncounted}
	r := o.run.request(a)
	r.Runbook = "recover_complete"
	r.Arguments = slices.DeleteFunc(slices.Clone(r.Arguments), func(arg string) bool {
		return !strings.HasPrefix(arg, "runbook=")
	})
	c := a.controller(o.run.network)
	c.View = controller.SilentView()
	if _, err := c.Apply(ctx, r, o.signals); err != nil {
		result.Incomplete = err.Error()
	}
	source := sourceOptions{network: o.run.network, cluster: o.run.Cluster, minor: true, census: true}
	recovered, _, err := a.observe(ctx, source, doc)
	switch {
	case err != nil:
		a.note(noList + err.Error())
	case recovered.Census == nil:
		a.note(noList + "the simulated cluster cannot be read")
	case len(recovered.Guests) > 0: // else the run has said it all
		result.Losses = append(result.Losses, old.Losses(recovered)...)
		return a.writeLosses(o, result)
	}
	return nil
}

func (a *app) writeLosses(o rehearseOptions, result lossesObject) error {
	if a.global.json {
		out, _ := o.view.(io.Writer)
		return report.WriteObject(cmp.Or(out, a.Out), result)
	}
	var b strings.Builder
	if result.Incomplete != "" {
		b.WriteString("\nrecover_complete has failed in the simulation: " + report.Clean(result.Incomplete) + "\n")
	}
	b.WriteString("\nAfter a recovery, the cluster would have these differences\n")
	for _, loss := range result.Losses {
		b.WriteString("  - " + report.Clean(loss.String()) + "\n")
	}
	b.WriteString("  - every guest: has the data and firewall rules from its backup; vmgenid and disk numbers may be new\n")
	b.WriteString("  - every node: has new SSH keys, and a certificate from a new certificate authority\n")
	b.WriteString("Not compared: " + result.Uncompared + ".\n")
	_, err := fmt.Fprint(a.Out, a.look().Hang(b.String()))
	return err
}
