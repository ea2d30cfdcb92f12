package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// chooseForDrill finds the backups that a recovery of the chosen guests would take. A template cannot be started.
func (r *recovery) chooseForDrill() (recoveryOut, error) {
	out := recoveryOut{Backups: map[string]string{}, Missing: []int{}}
	c, err := r.catalog(r.how)
	if err != nil {
		return out, err
	}
	all := map[int]guest.Guest{}
	for _, id := range r.recoveryArgs.Guests { // they need not exist
		all[id] = guest.Guest{}
	}
	for _, g := range r.guests.Guests {
		all[g.ID] = g
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if g := all[id]; g.Template || strings.HasPrefix(g.Name, drillName) || !r.chosen(id, r.pools[id], func() []string { return g.Tags }) {
			continue
		}
		if b := r.drilled(c, id); b.Volume != "" {
			out.Backups[strconv.Itoa(id)] = b.Volume
		} else {
			out.Missing = append(out.Missing, id)
		}
	}
	if len(out.Backups)+len(out.Missing) == 0 {
		return out, r.refuse("no guest is selected", "a guest to restore", "correct the IDs, tags or pools")
	}
	return out, nil
}

// drilled is the backup of a guest, and not of another one with its ID. It is zero if there is none.
func (r *recovery) drilled(c *catalog, id int) (none storage.Backup) {
	p := r.of(id)
	g, there := r.Guest(id)
	if !there {
		b, err := r.backupOf(c, &candidate{planning: p}, nil, askNeighbours(r.ctx, r.t, nil))
		if doubt, refused := errors.AsType[*module.Refusal](err); refused {
			r.warnOnce(doubt.Saw)
		}
		return b
	}
	p.kind = g.Kind
	usable := p.usable(c)
	who := guestconf.Parse(g.Kind, r.texts[id]).Identity(id)
	if b, found := p.chooseOf(c, who, usable[:min(len(usable), sampleMost)], r.Newest); found || len(usable) == 0 {
		return b
	}
	for _, l := range p.lineages(c, askNeighbours(r.ctx, r.t, nil)) {
		if !l.elsewhere && strings.EqualFold(l.Name, who.Name) { // it has got new interfaces since
			return l.newest
		}
	}
	r.warnOnce(fmt.Sprintf("the backups under the ID of %s belong to another guest", g))
	return none
}

// planReport tells the result of a drill. It fails for guests that could not be recovered.
func (a recoveryArgs) planReport() []module.Change {
	return []module.Change{{
		ID: "report", Action: module.Run, Imperative: true, Summary: "report the data loss and the recovery time",
		Apply: func(_ context.Context, t module.Target) error {
			if ids := slices.Sorted(maps.Keys(a.Lost)); len(ids) > 0 {
				oldest, took := slices.MaxFunc(ids, func(x, y string) int { return cmp.Compare(a.Lost[x], a.Lost[y]) }), 0
				for _, seconds := range a.Took {
					took += seconds
				}
				span := func(seconds int) string { return humanize.Duration(time.Duration(seconds) * time.Second) }
				t.Output().Tell("", fmt.Sprintf("recovered %d of %d guests in %s, one after the other; data lost: up to %s (guest %s), and any volume that is missing from a backup",
					len(ids), len(ids)+len(a.Missing), span(took), span(a.Lost[oldest]), oldest))
			}
			if len(a.Missing) > 0 {
				return module.Untouched(fmt.Errorf("not recovered: %s. These guests have no backup, or their drill (test restore) failed",
					strings.Trim(fmt.Sprint(a.Missing), "[]")))
			}
			return nil
		},
	}}
}
