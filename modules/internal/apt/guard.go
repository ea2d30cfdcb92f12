package apt

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// changed are all packages that apt would touch, by name.
func (e Effects) changed() []string {
	return append(slices.Sorted(maps.Keys(e.Installs)), e.Removes...)
}

// guard reads what a change to installed packages must respect. A first installation needs no such read.
func (r Request) guard(ctx context.Context, t module.Target, host, gate string, e Effects) error {
	if len(e.Removes)+len(e.Upgrades)+len(r.Versions) == 0 {
		return nil
	}
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return err
	}
	probe := frame.Command(2*time.Minute, append(packages.QuickBootReads(), packages.Select("held")...)...)
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return fmt.Errorf("cannot inspect the kernels: %w", err)
	}
	boot, err := packages.ParseBoot(answers)
	if err != nil {
		return err
	}
	if why := answers.Missing("held"); why != "" {
		return fmt.Errorf("cannot inspect the packages: %s", why)
	}
	objections := r.objections(e, boot, strings.Fields(string(answers.Text("held"))))
	if len(objections) == 0 {
		return nil
	}
	return module.Refusals(lists.Map(objections, func(o packages.Objection) *module.Refusal {
		return o.Refusal(host, gate)
	}))
}

func (r Request) objections(e Effects, boot packages.Boot, held []string) packages.Objections {
	out := boot.KernelRemovals(e.Removes)
	for _, name := range e.changed() {
		from, to := e.Upgrades[name], e.Installs[name]
		rejection, rejected := boot.Rejected.Find(name, to)
		o := packages.Objection{Diagnosis: module.Diagnosis{Look: "apt-cache policy " + name}}
		switch {
		case slices.Contains(held, name):
			o.Saw, o.Want = "apt would change "+name+", which is on hold", "no change to a package on hold"
			o.Look, o.Fix = "apt-mark showhold", "apt-mark unhold "+name
		case rejected && from != to:
			o.Saw, o.Want = "apt would install "+name+" "+to+", which is blocked", "no version that was rolled back"
			o.Fix = "specify another version, or allow this version: " + packages.HowToAllow(rejection.String())
		case len(r.Versions) > 0 && packages.LeavesRelease(name, from, to):
			o.Saw, o.Want = "apt would change "+name+" from "+from+" to "+to, "a version of the installed release"
			o.Fix = "specify a version of the installed release, or change the release with the runbook major_upgrade or ceph_upgrade"
		default:
			continue
		}
		out = append(out, o)
	}
	return out
}
