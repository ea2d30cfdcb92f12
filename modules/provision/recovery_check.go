package provision

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// serverTask is the arguments of a task that may declare a Backup Server.
type serverTask interface {
	BackupServer(task string) (storage.BackupServer, bool)
}

// check does what needs no cluster: it listens for the old nodes, and looks at the Backup Servers that the site will attach.
func (r *recovery) check() error {
	if err := cmp.Or(r.knowsGates(), r.oldClusterOff(r.t.Host().Name)); err != nil || module.Performing(r.t) {
		return err
	}
	var refusals module.Refusals
	for task, args := range depends.Declared[serverTask](r.t) {
		if s, ok := args.BackupServer(task); ok && (len(r.recoveryArgs.From) == 0 || slices.Contains(r.recoveryArgs.From, s.ID)) {
			refusals = append(refusals, r.preview(s)...)
		}
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

func (r *recovery) oldClusterOff(from string) error {
	var old []original
	for _, ip := range r.OldNodes {
		old = append(old, original{name: "the old cluster", from: from, ips: []netip.Addr{ip}})
	}
	return stillAlive(r.ctx, r.t, old, r.Reused)
}

// preview tells what a server that is no storage yet would bring back.
func (r *recovery) preview(s storage.BackupServer) (refusals module.Refusals) {
	node := r.t.Host().Name
	conn, err := r.t.Conn(r.ctx, node)
	var all []storage.Backup
	attached := false
	if err == nil {
		all, attached, err = s.Ask(r.ctx, conn)
	}
	if err != nil {
		r.t.Warn(node, fmt.Sprintf("the backups on %s cannot be read yet, so only the second plan shows and checks them: %v", s.ID, err))
	}
	if err != nil || attached {
		return nil //nolint:nilerr // it was shown as a warning
	}
	byGuest := map[int][]storage.Backup{}
	for id := range r.declared {
		byGuest[id] = nil
	}
	for _, b := range all {
		byGuest[b.Guest] = append(byGuest[b.Guest], b)
	}
	for _, id := range slices.Sorted(maps.Keys(byGuest)) {
		p := r.of(id)
		if p.Ensure == "absent" || !r.chosen(id, r.pools[id], func() []string { return r.Tags }) { // tags are in the backup
			continue
		}
		b, found := storage.Choose(byGuest[id], p.restore.before, r.Newest)
		p.kind = cmp.Or(p.kind, guest.Kind(b.Kind))
		saw := r.how.lacks(&catalog{byGuest: byGuest}, p.lifecycle)
		if refusal := withoutKey(b, s.Fingerprint()); refusal != nil {
			refusals = append(refusals, r.skippable(refusal, id))
		} else if found {
			saw = fmt.Sprintf("%s has a backup of %s (%s)", p.lifecycle, moment(b.Time), guest.FormatBytes(b.Size))
		}
		r.remark("on storage %s, %s", s.ID, saw)
	}
	return refusals
}

// skippable tells how to go on without a guest.
func (r *recovery) skippable(refusal *module.Refusal, id int) *module.Refusal {
	if refusal.Override == "" {
		permit.Offer(refusal, permit.List("except", id).Then(", to continue without it"))
	}
	return refusal
}
