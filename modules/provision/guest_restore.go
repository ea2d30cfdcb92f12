package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// restoring says from which backups guests come, and how.
type restoring struct {
	from   []string // all storages if it is empty
	before time.Time
	newest bool
	guestconf.Redirect
	reused     []string
	overcommit bool
	// perNode and perStorage limit the restores that run at once.
	perNode, perStorage int
	// recovery says that a recovery finishes the guest, and not its own task.
	recovery bool
	// layout is set while a recovery places its guests.
	layout *layout
}

// restoreRate is the rate of one restore that estimates assume, in bytes a second.
const restoreRate = 100 << 20

// restoration is the planned restore of one guest.
type restoration struct {
	guestconf.Restoration
	guest    guest.Guest
	backup   storage.Backup
	edit     guestconf.Edit // what its task declares otherwise
	after    guestconf.Config
	original original
	// lacks lists the slots of the volumes that are not in the backup.
	lacks string
	// stuck is why it could not start on its node; "" if it could.
	stuck string
}

// catalog lists the backups that guests may come from.
func (p *planning) catalog(r *restoring) (*catalog, error) {
	usable := lists.Filter(p.Names(), func(node string) bool { return !p.offline(node) && p.t.Selected(node) })
	sources, unseen := backupSources(p.Storages, r.from, p.Names(), usable)
	for _, name := range r.from {
		if !slices.ContainsFunc(sources, func(s backupSource) bool { return s.storage == name }) {
			l := p.lacksStorage(p.From, name, "backup")
			return nil, p.refuse(cmp.Or(l.Saw, "no node in the run can read storage "+name), "a storage with backups", l.Fix)
		}
	}
	if len(unseen) > 0 {
		p.warnOnce("these storages were not searched for backups, because the run cannot use the nodes that have these storages: " + strings.Join(unseen, ", "))
	}
	c, err := readCatalog(p.ctx, p.t, p.answering(sources))
	if err != nil {
		return nil, p.refuse(err.Error(), "the lists of all backups", "repair the storage, or restore only from another storage")
	}
	return c, nil
}

// plannedRestore is what a run takes over from the After of an approved restore. Saved plans and journals store it.
type plannedRestore struct {
	Backup       string    `json:"backup"`
	StaysStopped stopCause `json:"stays stopped"`
}

// plannedRestoreOf is empty for nil, and for a forecast.
func plannedRestoreOf(approved *module.Change) (planned plannedRestore) {
	if approved != nil {
		stored, _ := json.Marshal(approved.After) // it is a map of strings, of one type or another
		_ = json.Unmarshal(stored, &planned)      // anything else names no backup
	}
	return planned
}

// choose picks the guest's backup. That of an unfinished restore or of the approved plan stays.
func (p *planning) choose(c *catalog, begun *restoreNote) (storage.Backup, bool) {
	kept := plannedRestoreOf(p.approved())
	if begun != nil {
		kept.Backup = begun.Backup
	}
	all := slices.DeleteFunc(slices.Clone(c.byGuest[p.ID]), func(b storage.Backup) bool { return p.kind != "" && b.Kind != string(p.kind) })
	if backup, ok := lists.Find(all, func(b storage.Backup) bool { return b.Volume == kept.Backup && !b.Damaged }); ok {
		return backup, true
	}
	return storage.Choose(all, p.restore.before, p.restore.newest)
}

// planReturn plans a guest whose task names its backup. begun is the note of a restore that is not finished.
func (p *planning) planReturn(begun *restoreNote) ([]module.Change, error) {
	from := p.restore.from[0]
	if coming := p.whyComing(p.lacksStorage(p.From, from, "backup")); coming != "" {
		p.forecast = coming
		g := p.foresee(guestconf.Config{Kind: p.kind}.Clone(p.ID, p.name, ""), cmp.Or(string(p.Node), p.nodes[0]), p.template())
		return []module.Change{{
			ID: guestID(p.ID), Action: module.Create, Summary: fmt.Sprintf("restore %s from storage %s", g, from),
			Intent: g, Apply: func(context.Context, module.Target) error { return errGone }, // it is planned again
		}}, nil
	}
	c, err := p.catalog(p.restore)
	if err != nil {
		return nil, err
	}
	b, found := p.choose(c, begun)
	if !found {
		none := module.Diagnosis{Allow: "no-backup", Saw: p.restore.lacks(c, p.lifecycle), Fix: "correct restore_from or restore_before"}
		if err := p.withoutDoubt(fmt.Sprintf("pvesm list %s --vmid %d", from, p.ID), func() []module.Diagnosis { return []module.Diagnosis{none} }); err != nil {
			return nil, err
		}
		return p.planCreation(false)
	}
	r, err := p.foreseeRestore(c, b, begun != nil)
	if err != nil {
		return nil, err
	}
	if begun == nil {
		err = stillAlive(p.ctx, p.t, []original{r.original}, p.restore.reused)
		err = cmp.Or(err, p.runsElsewhere(r.Config.Identity(p.ID)))
	}
	if err != nil {
		return nil, err
	}
	downloads, err := p.planDownloads(r.guest.Node, &r.edit, false)
	node, _ := p.nodeOf(r.guest)
	mark := r.mark(false, p.startsNew())
	restore, next := p.restoreChange(r, p.startsNew(), begun != nil), p.finishing(r.guest, p.env(node), r.edit, true)
	if p.awaitsData(r.guest, mark) {
		stopped := r.guest
		stopped.Status, stopped.MissingData = stateStopped, mark.lacks
		restore.Intent, next = stopped, p.onlyConfiguring(next, stopped, p.env(node))
	}
	return append(downloads, restore, next), err
}

// lacks says that a guest has no backup to take.
func (r *restoring) lacks(c *catalog, l *lifecycle) string {
	text := fmt.Sprintf("%s has no backup", l)
	if len(c.byGuest[l.ID]) > 0 {
		text += " that is complete, undamaged and of the same guest type"
	}
	if !r.before.IsZero() {
		text += " from before " + moment(r.before)
	}
	return text
}

// foreseeRestore judges the restore of a backup, and places the guest.
func (p *planning) foreseeRestore(c *catalog, b storage.Backup, begun bool) (*restoration, error) {
	source, _, _ := p.storage(storageOf(b))
	if refusal := withoutKey(b, source.Values["encryption-key"]); refusal != nil {
		return nil, refusal
	}
	if _, exists := p.Guest(p.ID); !exists { // an unfinished restore has its ID already, and may still succeed
		if err := p.checkIDRule(); err != nil {
			return nil, err
		}
	}
	text, err := c.config(p.ctx, p.t, p.gate, b)
	if err != nil {
		return nil, err
	}
	r := &restoration{Restoration: guestconf.Restore(p.kind, p.ID, text, p.want, p.redirect()), backup: b}
	archived, _ := guestconf.Archived(p.kind, text)
	r.lacks = slotsWithoutBackup(archived.Guest(p.ID, ""))
	p.asRestored()
	if err := p.judgeRestore(r); err != nil {
		return nil, err
	}
	node, err := p.placeRestore(r, c.nodes[b.Volume], begun)
	if err != nil {
		return nil, err
	}
	if err := p.settlePassed(r, node); err != nil {
		return nil, err
	}
	for _, v := range r.Config.Guest(p.ID, node).Volumes {
		if v.CDROM && strings.Contains(v.File, ":iso/") && p.lacksFile(node, v.File).Saw != "" {
			r.Eject(v.Key)
		}
	}
	r.guest = p.foresee(r.after, node, config.Bool(r.after.Next["template"]))
	r.original = originalOf(p.t, r.guest, r.Config, r.after)
	p.warnOfRestore(r, c)
	return r, nil
}

// asRestored takes out of the task what only makes a new guest.
func (p *planning) asRestored() {
	l := *p.lifecycle
	l.Clone, p.lifecycle = 0, &l
}

// judgeRestore refuses a backup of another guest, or one that cannot become as declared.
func (p *planning) judgeRestore(r *restoration) error {
	name := r.Config.Name()
	renamed := p.RenameFrom != nil && name == *p.RenameFrom
	if p.want.Kind == "" { // it has no task
		p.name = name
		p.gate = p.lifecycle.String()
	} else if !strings.EqualFold(name, p.name) && !renamed {
		return p.refuse(fmt.Sprintf("%s is a backup of a guest named %q", r.backup.Volume, name), "a backup of "+p.gate,
			fmt.Sprintf("correct the task. If this is the same guest, set rename_from = %q", name))
	}
	if res, managed := p.HA.Resource(guest.Guest{Kind: p.kind, ID: p.ID}.SID()); managed && res.State != "ignored" {
		return p.refuse("HA still has the resource "+res.SID, "no HA resource that could start the guest during the restore", "ha-manager remove "+res.SID)
	}
	want := p.want
	for _, disk := range r.Passed {
		if disk.Declared { // settlePassed judges it, once the node is known
			want, _ = want.Without(disk.Slot)
		}
	}
	var refusals module.Refusals
	if r.edit, refusals = guestconf.Compare(r.Config, want, guestconf.Env{ID: p.ID, TagStyle: p.TagStyle}); len(refusals) > 0 {
		return refusals
	}
	r.after = r.Config.After(r.edit, p.ID)
	return nil
}

// placeRestore chooses the node among those that can read the backup.
func (p *planning) placeRestore(r *restoration, readers []string, begun bool) (node string, err error) {
	n := needsOf(p.kind, withRaw(parameters(r.after.Next), r.after))
	n.files = slices.DeleteFunc(n.files, func(file string) bool { return strings.Contains(file, ":iso/") })
	n.storages, n.readers = append(n.storages, slices.Sorted(maps.Keys(r.Sizes))...), readers
	n.proposal = &guestconf.Proposal{ID: p.ID, Before: r.Config, After: r.after, Edit: r.edit, Starts: p.startsNew()}
	n.arch = p.restoredArchitecture(r)
	if !begun && !p.restore.overcommit {
		n.sizes = r.Sizes
	}
	if p.restore.layout != nil {
		node, err = p.placeRecovered(r, n)
	} else {
		node, err = p.place(n, "")
	}
	if err != nil {
		return "", err
	}
	host := &nodeHost{planning: p, node: p.capacityOf([]string{node}).nodes[node]}
	for name, size := range r.Sizes {
		p.earlier.restores[host.place(name)] += size
	}
	return node, nil
}

// lacksRoom is the first storage of a node that cannot take the full size of restored volumes.
func (p *planning) lacksRoom(node *guest.Node, sizes map[string]int64) lack {
	host := &nodeHost{planning: p, node: node}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if left, known := host.left(name); known && sizes[name] > left {
			return lack{Diagnosis: module.Diagnosis{
				Saw: fmt.Sprintf("storage %s will have %s free, but the guest's disks need up to %s", name, guest.FormatBytes(max(left, 0)),
					guest.FormatBytes(sizes[name])),
				Look: "pvesm status", Fix: "free up space, or use another storage",
				Override: permit.Set("overcommit", true).Then(", if the storage is thin-provisioned"),
			}}
		}
	}
	return lack{}
}

// left is the space of a storage after the restores that are planned so far.
func (h *nodeHost) left(name string) (bytes int64, known bool) {
	if _, there, planned := h.storage(name); !there || planned {
		return 0, false
	}
	free, known := h.free(name)
	return free - h.earlier.restores[h.place(name)], known
}

// warnOfRestore tells what the guest comes back without, and where newer data may be.
func (p *planning) warnOfRestore(r *restoration, c *catalog) {
	if p.t.Performing() {
		return
	}
	warn := func(format string, args ...any) {
		p.t.Warn(r.guest.Node, r.guest.String()+fmt.Sprintf(format, args...))
	}
	for _, b := range c.byGuest[p.ID] {
		if b.Undated && !b.Time.Before(r.backup.Time) {
			warn(" has the renamed backup %s, whose age is not known. The backup file was last changed at %s",
				b.Volume, moment(b.Time))
		}
	}
	if len(r.Outside) > 0 {
		warn(" is restored without the data of %s, which is not in the backup", strings.Join(r.Outside, ", "))
	}
	if newest, _ := storage.Choose(c.byGuest[p.ID], p.restore.before, true); newest.Time.After(r.backup.Time) && !newest.Verified {
		warn(" has a newer backup from %s, which is not verified", moment(newest.Time))
	}
	if slices.ContainsFunc(c.byGuest[p.ID], func(b storage.Backup) bool { return b.Damaged && b.Time.After(r.backup.Time) }) {
		warn(" has a newer backup that has failed its verification")
	}
	found, _ := p.find(p.shelves("images", "rootdir")) // a restore overwrites no volume, so a list may be missing
	for _, e := range found {
		if e.isDisk() {
			warn(" still has the volume %s, which may be newer than its backup. The restore does not change the volume. "+
				"If the guest later lists the volume as an unused disk, destroying the guest deletes the volume", e)
		}
	}
}

// restoreChange is the change that restores a guest, and leaves it stopped and marked.
func (p *planning) restoreChange(r *restoration, starts, begun bool) module.Change {
	l, g, b := p.lifecycle, r.guest, r.backup
	heldBack := r.heldBack(p.restore.recovery, starts)
	maps.Copy(r.Config.Next, heldBack)
	call := r.call(heldBack)
	note := restoreNote{Guest: p.ID, Node: g.Node, Backup: b.Volume, Then: r.Then, Moves: r.Moves}
	note.staleDrives = p.staleDrives(r)

	summary := fmt.Sprintf("restore %s on %s from the backup created at %s (%s)",
		g, g.Node, moment(b.Time), guest.FormatBytes(b.Size))
	if begun {
		summary = "wait for the unfinished restore; if that has failed, remove the incomplete guest and " + summary
	}
	g.Status = stateStopped
	if starts && !p.restore.recovery { // a recovery starts it in a later step
		g.Status = stateRunning
	}
	c := module.Change{
		ID:      guestID(p.ID),
		Host:    g.Node,
		Action:  module.Create,
		Summary: summary,
		After:   r.shown(),
		Intent:  g,
		Group:   "restore",
		Slots:   p.restoreSlots(r),
		Impact:  module.Impact{Takes: 10*time.Second + time.Duration(b.Size/restoreRate)*time.Second},
		Apply:   func(ctx context.Context, t module.Target) error { return l.comeBack(ctx, t, note, call) },
	}
	if p.restore.recovery {
		forecast.Add(&c, blueprint{r.Config.Guest(p.ID, g.Node), r.Config})
	}
	if !p.restore.recovery { // its refusal would be that of all guests
		p.precheck(g, guestconf.Edit{}, call)
	}
	return c
}

// mark is the mark that the guest has until it is finished.
func (r *restoration) mark(recovery, starts bool) restoreMark {
	older, _ := restoreMarkOf(r.Config, r.guest.ID) // A backup job may have saved the guest while it was waiting for its data.
	mark := restoreMark{
		backup:     r.backup.Volume,
		recovery:   recovery,
		start:      starts,
		onboot:     config.Bool(r.after.Next["onboot"]) || older.onboot,
		protection: config.Bool(r.after.Next["protection"]) || older.protection,
	}
	if !recovery {
		mark.lacks = cmp.Or(r.lacks, older.lacks)
	}
	return mark
}

// heldBack are the options of the guest until it is finished: no boot starts it, and what a failure leaves can be
// removed. The mark keeps their real values.
func (r *restoration) heldBack(recovery, starts bool) map[string]string {
	description, marked := cutMark(r.after, r.guest.ID)
	if !marked {
		description = r.after.Next["description"]
	}
	return map[string]string{
		"description": withMark(description, r.guest.ID) + r.mark(recovery, starts).String(),
		"onboot":      "0",
		"protection":  "0",
	}
}

// call restores the guest, with some options in place of those in its backup.
func (r *restoration) call(options map[string]string) api.Call {
	g := r.guest
	params := parameters(r.Params)
	maps.Copy(params, parameters(options))
	params.Set("vmid", strconv.Itoa(g.ID))
	if g.Kind == guest.CT {
		params.Set("ostemplate", r.backup.Volume)
		params.Set("restore", "1")
	} else {
		params.Set("archive", r.backup.Volume)
	}
	path := api.Join("/nodes", g.Node, g.Kind.API())
	return api.Call{Method: http.MethodPost, Path: path, Params: params, Timeout: restoreWait}
}

// restoreSlots limit the restores that share the guest's node or one of its storages.
func (p *planning) restoreSlots(r *restoration) map[string]int {
	slots := p.storageSlots(r.guest.Node, slices.Collect(maps.Keys(r.Sizes)))
	for slot := range slots {
		slots[slot] = p.restore.perStorage
	}
	slots["restore@"+r.guest.Node] = p.restore.perNode
	return slots
}

func (r *restoration) shown() map[string]string {
	shown := map[string]string{"backup": r.backup.Volume}
	disks := lists.Map(slices.Sorted(maps.Keys(r.Sizes)), func(name string) string {
		return guest.FormatBytes(r.Sizes[name]) + " on " + name
	})
	for name, value := range map[string]string{"disks": strings.Join(disks, ", "), "not in the backup": strings.Join(r.Outside, ", ")} {
		if value != "" {
			shown[name] = value
		}
	}
	if r.backup.Verified {
		shown["verified"] = "yes"
	}
	for _, set := range []map[string]string{r.Params, r.Then} {
		maps.Copy(shown, set)
	}
	delete(shown, "storage")
	return shown
}
