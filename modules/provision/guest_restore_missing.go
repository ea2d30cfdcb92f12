package provision

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
)

// A guest whose backup lacks a volume keeps the mark of its restore until a person starts it, so that no boot, task or HA does.
// A service that finds its folder empty may initialize it, and pass the empty state on to its peers.

// slotsWithoutBackup lists the volumes that the backup of a guest lacks. archived is the guest in that backup.
func slotsWithoutBackup(archived guest.Guest) string {
	var slots []string
	for _, v := range archived.Volumes {
		if v.NotBackedUp {
			slots = append(slots, v.Key)
		}
	}
	return strings.Join(slots, ", ")
}

// missingData says why a restored guest must not start without the data of some slots. It is empty if the guest may start.
func (p *planning) missingData(g guest.Guest, slots string) module.Diagnosis {
	if slots == "" {
		return module.Diagnosis{}
	}
	problem := checks.Problem{Check: "missing_data", Subject: fmt.Sprintf("%s%d", g.Kind, g.ID)}
	if _, now := p.nodeOf(g); now.Running() || accept.PolicyOf(p.t).Allows(problem) {
		return module.Diagnosis{}
	}
	return module.Diagnosis{
		Saw: "its backup does not contain the data of " + slots,
		Fix: fmt.Sprintf("if the guest needs that data, restore it from another source. Then start the guest on %s (%s start %d)",
			g.Node, g.Kind.Tool(), g.ID),
		Override: permit.Accept(problem.Name()),
	}
}

// awaitsData reports whether a guest that its own task restores must keep its mark. It then says how to start the guest.
func (p *planning) awaitsData(g guest.Guest, mark restoreMark) bool {
	_, onboot := p.want.Without("onboot")
	startsAtBoot := config.Bool(onboot) || onboot == "" && mark.onboot
	if g.Template || p.template() || !p.startsNew() && !startsAtBoot {
		return false
	}
	why := p.missingData(g, mark.lacks)
	if why.Saw != "" {
		fix := fmt.Sprintf("%s and apply again, or apply with %s", why.Fix, why.Override)
		p.report(g, finding.Pending, fmt.Sprintf("%s stays stopped, even when its node boots: %s", g, why.Saw), fix)
	}
	return why.Saw != ""
}

// onlyConfiguring reduces the change that finishes a restored guest to its first part: the guest stays stopped and marked.
func (p *planning) onlyConfiguring(finishing module.Change, g guest.Guest, env guestconf.Env) module.Change {
	l, c := p.lifecycle, finishing
	c.ID = guestID(g.ID) + "/configure"
	c.Summary = fmt.Sprintf("configure %s, which stays stopped without the data of %s", g, g.MissingData)
	c.Apply = func(ctx context.Context, t module.Target) error {
		if err := l.awaitTasks(ctx, t); err != nil {
			return err
		}
		now, err := observe(ctx, t, l.ID)
		if err == nil {
			_, err = l.configure(ctx, t, now, env)
		}
		return err
	}
	return c
}
