package provision

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// lineage is one of the guests that have backups under an ID.
type lineage struct {
	guestconf.Identity
	newest storage.Backup
	// twin is the same guest on another cluster, if elsewhere is set.
	twin      twin
	elsewhere bool
	// fit is how well it matches the ID's task: 1 for the name, and 2 for a MAC address.
	fit int
}

func (l lineage) String() string {
	who := l.Identity.String()
	if sign := cmp.Or(cmp.Or(l.MACs...), l.UUID); sign != "" {
		who += " with " + sign
	}
	return who + " in " + l.newest.Volume
}

// Reading a backup's config takes a second or two. These bound the reads for one ID on one storage.
const (
	// sampleLeast are always read: two clusters that share an ID write in turn.
	sampleLeast = 2
	// sampleDense are read while all are of other guests. After that only those are that differ in size or hour.
	sampleDense = 8
	sampleMost  = 32
)

// archivedConfig reads the config in a backup.
func (p *planning) archivedConfig(c *catalog, b storage.Backup) (guestconf.Config, error) {
	if c.early != nil {
		text, err := c.early(b)
		conf, _ := guestconf.Archived(guest.Kind(b.Kind), text)
		return conf, err
	}
	source, _, _ := p.storage(storageOf(b))
	if refusal := withoutKey(b, source.Values["encryption-key"]); refusal != nil {
		return guestconf.Config{}, refusal
	}
	text, err := c.config(p.ctx, p.t, p.gate, b)
	conf, _ := guestconf.Archived(guest.Kind(b.Kind), text)
	return conf, err
}

// isOther reports whether a backup is known to be of another guest.
func (p *planning) isOther(c *catalog, b storage.Backup, who guestconf.Identity) bool {
	if guest.Kind(b.Kind) != who.Kind {
		return true
	}
	conf, err := p.archivedConfig(c, b)
	return err == nil && !conf.Identity(p.ID).Same(who)
}

func (r *restoring) tooLate(at time.Time) bool { return !r.before.IsZero() && at.After(r.before) }

func newestFirst(all []storage.Backup) []storage.Backup {
	return slices.SortedStableFunc(slices.Values(all), func(a, b storage.Backup) int {
		return cmp.Or(trueFirst(!a.Undated, !b.Undated), b.Time.Compare(a.Time))
	})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// usable are the backups under the guest's ID that may be taken, the newest first.
func (p *planning) usable(c *catalog) []storage.Backup {
	return lists.Filter(newestFirst(c.byGuest[p.ID]), func(b storage.Backup) bool {
		_, sound := storage.Choose([]storage.Backup{b}, p.restore.before, true)
		return sound && (p.kind == "" || b.Kind == string(p.kind))
	})
}

// lineages tells apart the guests under the ID, by a sample of each storage. The newest comes first.
func (p *planning) lineages(c *catalog, others neighbours) (all []lineage) {
	type habit struct {
		storage string
		size    int64
		hour    int
	}
	reads, found, seen := map[string]int{}, map[string]bool{}, map[habit]bool{}
	for _, b := range p.usable(c) {
		on := storageOf(b)
		h := habit{on, b.Size, b.Time.UTC().Hour()}
		enough := found[on] && reads[on] >= sampleLeast
		alike := seen[h] && reads[on] >= sampleDense
		if enough || alike || reads[on] >= sampleMost {
			continue
		}
		reads[on]++
		seen[h] = true
		conf, err := p.archivedConfig(c, b)
		if err != nil { // it is reported if this backup is taken
			found[on] = true
			continue
		}
		who := conf.Identity(p.ID)
		i := slices.IndexFunc(all, func(l lineage) bool { return l.Same(who) })
		if i < 0 {
			i = len(all)
			t, elsewhere := others.twinOf(who)
			all = append(all, lineage{Identity: who, newest: b, twin: t, elsewhere: elsewhere})
		}
		all[i].fit = max(all[i].fit, p.fit(who))
		plausible := p.want.Kind == "" || all[i].fit > 0
		if plausible && !all[i].elsewhere {
			found[on] = true
		}
	}
	return all
}

func (p *planning) fit(who guestconf.Identity) (points int) {
	if p.want.Kind == "" { // it has no task
		return 0
	}
	renamed := p.RenameFrom != nil && who.Name == *p.RenameFrom
	if renamed || strings.EqualFold(who.Name, p.name) {
		points++
	}
	if who.HasMAC(p.want.MACs()) {
		points += 2
	}
	return points
}

// claimants are the lineages that may be this cluster's guest. More than one is a doubt. With vouched, a twin that
// does not start is taken for a cold copy, if nothing else is left.
func claimants(all []lineage, vouched bool) []lineage {
	own := lists.Filter(all, func(l lineage) bool { return !l.elsewhere })
	if len(own) == 0 && vouched {
		own = lists.Filter(all, func(l lineage) bool { return !l.twin.active })
	}
	if len(own) == 0 {
		return nil
	}
	current := func(l lineage) bool { return own[0].newest.Time.Sub(l.newest.Time) <= abandonedAfter }
	best := slices.MaxFunc(own, func(a, b lineage) int { return a.fit - b.fit })
	if !current(best) { // the site may be out of date
		return []lineage{own[0], best}
	}
	return lists.Filter(own, func(l lineage) bool { return l.fit == best.fit && current(l) })
}

// chooseOf chooses among the backups of one guest, and passes over those that turn out to be of another.
func (p *planning) chooseOf(c *catalog, who guestconf.Identity, among []storage.Backup, newest bool) (
	storage.Backup, bool,
) {
	for {
		b, found := storage.Choose(among, p.restore.before, newest)
		if !found || !p.isOther(c, b, who) {
			return b, found
		}
		among = lists.Filter(among, func(other storage.Backup) bool { return other.Volume != b.Volume })
	}
}

// olderBackup is the next older backup of the guest in b.
func (p *planning) olderBackup(c *catalog, b storage.Backup) (storage.Backup, bool) {
	older := lists.Filter(p.usable(c), func(o storage.Backup) bool { return o.Time.Before(b.Time) && o.Kind == b.Kind })
	conf, err := p.archivedConfig(c, b)
	if err != nil {
		return storage.Choose(older, time.Time{}, true)
	}
	return p.chooseOf(c, conf.Identity(p.ID), older[:min(len(older), sampleDense)], true)
}

// askWhich refuses to guess which backup is of this cluster's guest.
func (p *planning) askWhich(saw string, among []lineage) *module.Refusal {
	refusal := p.refuse(saw, "a backup that is known to belong to this cluster's guest",
		"specify the correct backup, or add a task for the correct guest")
	refusal.Look = "pvesm extractconfig " + among[0].newest.Volume
	each := lists.Map(among, func(l lineage) permit.Permission {
		return permit.Map("backups", strconv.Itoa(p.ID), l.newest.Volume)
	})
	return module.WithOverride(refusal, permit.Join(" or ", each...).Then(", if that is this cluster's guest"))
}
