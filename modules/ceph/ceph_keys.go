package ceph

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_keys.md
var keysDoc string

type keysArgs struct {
	Rotate bool          `hcl:"rotate,optional" doc:"Rotate the daemons' keys instead of only reporting."`
	Within time.Duration `hcl:"within,optional" default:"6h" min:"1m" doc:"How long the rotation may take."`
}

// Traits implements traits.Declarer.
func (keysArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Ceph, Rank: 13, Effects: forecast.Ceph, Part: traits.BeforeRestore}
}

const (
	keysGate    = "rotate Ceph's keys"
	keysPreview = ceph.KeyTool + " --rotate-cluster-keys"
	// keysScript makes no dry run: --apply makes the same checks, but first clears the noout flags of a killed rotation, over which a
	// dry run fails. Without a terminal, the tool declines unless it is given --assume-yes.
	keysScript = `cd / || exit 1
[ -x ` + ceph.KeyTool + ` ] || { echo "FAIL: this version of pve-manager cannot rotate keys; upgrade the nodes first"; exit 1; }
` + keysPreview + ` --apply --assume-yes`
)

func cephKeys() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_keys", Summary: "Report insecure Ceph keys, and optionally rotate the daemons' keys", Doc: keysDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args keysArgs) ([]module.Change, error) {
		if forecast.Of(t).Any() {
			w.coming = "earlier tasks change the cluster first"
		}
		return w.done(t, w.keys(args))
	}))
}

// absent reports whether the cluster is known to have no Ceph.
func (w *world) absent() bool { return !w.Answers && !w.Conf.Inited() && w.Unread["conf"] == "" }

// firstMonitorHost runs commands for the whole cluster. Unlike actor it does not depend on the quorum, so a resumed run finds
// the jobs and temporary changes of the run before it.
func (w *world) firstMonitorHost() string {
	for _, host := range w.nodes {
		if _, ok := w.monOn(host); ok {
			return host
		}
	}
	return w.From
}

func (w *world) keys(a keysArgs) []module.Change {
	switch {
	case w.absent():
		return nil
	case !w.Answers && !a.Rotate:
		w.warn("", "Ceph's keys were not checked: %s", w.Silence)
		return nil
	case !w.answers(keysGate) || !w.Answers:
		return nil
	}
	raised := w.Status.Raised(ceph.ServiceKeyChecks)
	// Monitors report old keys only after their restart, which an earlier task may be about to make.
	expected := w.coming != "" && len(w.Status.Raised(ceph.LegacyKeyChecks)) == 0
	switch {
	case a.Rotate && (len(raised) > 0 || expected):
		return []module.Change{a.rotation(w.firstMonitorHost())}
	case len(raised) > 0:
		w.warn("", "Ceph reports HEALTH_ERR until the keys of its daemons are rotated; storage keeps working. "+
			"Once all nodes are upgraded, run %s on one node, then again with --apply", keysPreview)
	case expected:
		w.warn("", "after an upgrade to 19.2.6, 20.2.4 or later, Ceph reports HEALTH_ERR until the daemon keys are rotated. "+
			"This run does not rotate the keys; storage keeps working")
	case len(w.Status.Raised(ceph.ClientKeyChecks)) > 0:
		w.warn("", "Ceph warns until its clients have new keys and the old cipher is disabled. Every kernel client needs Linux 7.0 first (check: pveceph auth status)")
	}
	return nil
}

func (a keysArgs) rotation(host string) module.Change {
	return module.Change{
		ID: host + "/ceph-keys", Host: host, Action: module.Update, Risk: module.RiskDisruptive, Summary: "rotate the keys of Ceph's daemons",
		Final: "Ceph's daemons get new keys, which older versions of Ceph cannot use",
		Apply: func(ctx context.Context, t module.Target) error {
			job := module.Job{Name: "ceph-keys", ByName: true, Timeout: a.Within, Command: transport.Command{Script: keysScript, Mutates: true}}
			r, err := t.Detach(ctx, host, job)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", host, keysGate, err)
			}
			if err := r.Err(job.Command); err != nil {
				why := said(err)
				if _, failures, ok := strings.Cut("\n"+r.Out(), "\nFAIL: "); ok {
					why = oneLine(failures)
				}
				return fmt.Errorf("%s: %s: %s (check: %s)", host, keysGate, why, keysPreview)
			}
			return await(ctx, t, "Ceph reports no insecure daemon keys", host, daemonTimeout, func(now *ceph.Cluster) string {
				return strings.Join(now.Status.Raised(ceph.ServiceKeyChecks), ", ")
			})
		},
	}
}
