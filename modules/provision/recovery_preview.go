package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// storageTask is the arguments of a task that declares a storage, or removes one.
type storageTask interface {
	BackupSource(task string) (s storage.Source, present bool)
}

// shareTask is the arguments of a task that may mount a share.
type shareTask interface {
	Share() (storage.Share, bool)
}

// earlySource is a storage with backups as the first plan sees it, before the nodes are a cluster.
type earlySource struct {
	storage.Source
	// attached says that the first node has it already.
	attached bool
	backups  []storage.Backup
	// via is a node that has listed it. err is why it, or the folder of some node, was not listed.
	via string
	err error
	// holders has a node for each backup in a folder.
	holders map[string]string
}

// mayRestore is noted in a plan that has found a lost guest, or cannot rule one out.
const mayRestore = "a recovery may restore guests"

// preview tells what would come back, and checks the keys. It refuses only if nothing at all would.
func (r *recovery) preview() error {
	if r.t.Cluster() == nil {
		return members.ErrNoCluster
	}
	nodes := lists.Filter(r.t.Cluster().Nodes, r.t.Selected)
	now, err := members.Ask(r.ctx, nodes, func(ctx context.Context, node string) (*guests, error) {
		return readGuestsFrom(ctx, r.t, node, nil)
	})
	if err != nil || now == nil { // the site's tasks say why
		now = &guests{Site: &guest.Site{}}
	}
	sources := r.earlySources(now.Storages)
	iter.Iterator[earlySource]{MaxGoroutines: readers}.ForEach(sources, func(s *earlySource) { r.listEarly(s, nodes) })

	r.addPools(now)
	taken, without := r.earlyChoice(sources, now)
	var locked module.Refusals
	for _, s := range sources {
		var open []storage.Backup
		for _, b := range lists.Filter(taken, func(b storage.Backup) bool { return storageOf(b) == s.ID }) {
			if refusal := withoutKey(b, s.Fingerprint()); refusal != nil {
				locked = append(locked, r.skippable(refusal, b.Guest))
			} else {
				open = append(open, b)
			}
		}
		r.warnOfSource(s, open, without)
	}
	if len(locked) > 0 && len(locked) == len(taken) && !r.openOn(now) {
		return locked
	}
	for _, refusal := range locked {
		r.t.Warn("", refusal.Saw+": "+refusal.Fix)
	}
	return nil
}

// openOn reports whether a recovery may be open, and so have other work left.
func (r *recovery) openOn(now *guests) bool {
	if len(now.Guests) == 0 {
		return false
	}
	records, err := readShared[held.Recovery](r.ctx, r.t, now.From, held.RecoveryFile)
	return err != nil || len(records) > 0
}

// earlySources are the storages for backups that the cluster has once the site is applied.
func (r *recovery) earlySources(have []config.Section) (sources []earlySource) {
	all := map[string]earlySource{}
	for _, s := range have {
		all[s.ID] = earlySource{Source: storage.Source{Section: s}, attached: true}
	}
	for task, args := range depends.Declared[storageTask](r.t) {
		s, present := args.BackupSource(task)
		was := all[s.ID]
		s.Type, s.Values = cmp.Or(s.Type, was.Type), forecast.Fields(s.Values).Over(was.Values)
		all[s.ID] = earlySource{Source: s, attached: was.attached}
		if !present {
			delete(all, s.ID)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		s := all[id]
		wanted := len(r.how.from) == 0 || slices.Contains(r.how.from, id)
		if wanted && !s.Is("disable") && !storage.Rejects(s.Section, "backup") {
			s.On = r.shareUnder(s)
			sources = append(sources, s)
		}
	}
	return sources
}

// shareUnder is the share that a task has yet to mount under a directory storage, if any.
func (r *recovery) shareUnder(s earlySource) (under storage.Share) {
	if s.attached || !s.IsFolder() {
		return under
	}
	for _, args := range depends.Declared[shareTask](r.t) {
		share, mounts := args.Share()
		holds := strings.HasPrefix(path.Clean(s.Values["path"])+"/", share.Path+"/")
		if mounts && holds && len(share.Path) > len(under.Path) {
			under = share
		}
	}
	return under
}

// ownLogin reports whether the storage is a Backup Server whose task has all secrets.
func (s earlySource) ownLogin() bool {
	hasKey := s.Key.Reveal() != "" || s.Values["encryption-key"] == ""
	return s.Type == "pbs" && s.Password.Reveal() != "" && hasKey
}

// listEarly asks each node for a folder, and else up to three until one answers.
func (r *recovery) listEarly(s *earlySource, nodes []string) {
	nodes = storage.NodesOf(s.Section, nodes)
	list := func(node *string) ([]storage.Backup, error) {
		if s.attached && !s.IsFolder() && !s.ownLogin() {
			return backupSource{s.ID, []string{*node}}.list(r.ctx, r.t)
		}
		conn, err := r.t.Conn(r.ctx, *node)
		if err != nil {
			return nil, err
		}
		found, err := s.List(r.ctx, conn)
		if s.attached && errors.Is(err, storage.ErrNoFolder) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", *node, err)
		}
		return found, nil
	}
	if s.IsFolder() && s.On.Type == "" {
		found, err := iter.Mapper[string, []storage.Backup]{MaxGoroutines: readers}.MapErr(nodes, list)
		s.backups, s.err = slices.Concat(found...), err
		s.holders = map[string]string{}
		for i, backups := range found {
			for _, b := range backups {
				s.holders[b.Volume] = nodes[i]
			}
		}
		if len(s.backups) > 0 && storage.Shared(s.Section) {
			s.err = nil
		}
		return
	}
	s.err = errors.New("none of its nodes is in the run")
	for _, s.via = range nodes[:min(len(nodes), 3)] {
		s.backups, s.err = list(&s.via)
		if s.err == nil || storage.TimedOut(s.err) {
			return
		}
	}
}

// earlyChoice shows the backup of each lost guest. without says that a guest which is expected has none.
func (r *recovery) earlyChoice(sources []earlySource, now *guests) (taken []storage.Backup, without bool) {
	c := &catalog{byGuest: map[int][]storage.Backup{}}
	c.early = func(b storage.Backup) (string, error) {
		return r.earlyConfig(lists.First(sources, func(s earlySource) bool { return s.ID == storageOf(b) }), b)
	}
	for _, id := range slices.Concat(slices.Collect(maps.Keys(r.declared)), r.recoveryArgs.Guests) {
		c.byGuest[id] = nil
	}
	where := ""
	for _, s := range sources {
		for _, b := range s.backups {
			c.byGuest[b.Guest] = append(c.byGuest[b.Guest], b)
		}
		if s.err != nil {
			where = " on the storages that are readable so far"
			module.Note(r.t, mayRestore)
		}
	}
	for _, one := range r.earlyCandidates(c, now) {
		b, proviso := one.backup, ""
		if !r.chosen(one.ID, r.pools[one.ID], one.tags) {
			if one.archived.ID != 0 || len(c.byGuest[one.ID]) == 0 {
				continue
			}
			proviso = ", and is selected if that backup has one of the tags"
		}
		one.kind = cmp.Or(one.kind, "guest")
		one.name = cmp.Or(one.name, one.archived.Name)
		switch doubt, refused := errors.AsType[*module.Refusal](one.err); {
		case one.foreign:
			r.remark("%s", one.passedOver[0])
		case b.Volume != "":
			taken = append(taken, b)
			module.Note(r.t, mayRestore)
			r.remark("on storage %s, %s has a backup from %s (%s)%s",
				storageOf(b), one.lifecycle, moment(b.Time), guest.FormatBytes(b.Size), proviso)
		case refused:
			module.Note(r.t, mayRestore)
			r.t.Warn("", doubt.Saw+where+": "+doubt.Fix)
		default:
			without = without || len(c.byGuest[one.ID]) == 0
			r.remark("%s%s", one.restore.lacks(c, one.lifecycle), where)
		}
	}
	return taken, without
}

// earlyCandidates examines the lost guests that may be chosen, as the restores will.
func (r *recovery) earlyCandidates(c *catalog, now *guests) []*candidate {
	lost := lists.Filter(slices.Sorted(maps.Keys(c.byGuest)), func(id int) bool {
		_, there := now.Guest(id)
		chosen := r.chosen(id, r.pools[id], func() []string { return r.Tags }) // tags are in the backup
		return chosen && !there && r.of(id).Ensure != "absent"
	})
	if len(lost) == 0 {
		return nil
	}
	others := askNeighbours(r.ctx, r.t, r.Unasked)
	return iter.Mapper[int, *candidate]{MaxGoroutines: readers}.Map(lost, func(id *int) *candidate {
		one := &candidate{planning: r.of(*id)}
		one.err = r.examine(c, one, nil, others)
		return one
	})
}

// earlyConfig reads the config in a backup. An archive is opened only by Proxmox VE, once that has its storage.
func (r *recovery) earlyConfig(s earlySource, b storage.Backup) (string, error) {
	node := cmp.Or(s.holders[b.Volume], s.via)
	switch {
	case !b.OpensWith(s.Fingerprint()):
		return "", withoutKey(b, s.Fingerprint())
	case s.ownLogin():
		return module.Remember(r.t, "early config in "+b.Volume, module.AcrossSettings, func() (string, error) {
			conn, err := r.t.Conn(r.ctx, node)
			if err != nil {
				return "", err
			}
			return s.Config(r.ctx, conn, b)
		})
	case s.attached:
		c := catalog{nodes: map[string][]string{b.Volume: {node}}}
		return c.config(r.ctx, r.t, r.gate, b)
	}
	return "", errors.New("its storage is not attached yet")
}

// warnOfSource tells what may go wrong with a storage. open are the backups that would come from it.
func (r *recovery) warnOfSource(s earlySource, open []storage.Backup, without bool) {
	warn := func(format string, args ...any) { r.t.Warn("", fmt.Sprintf(format, args...)) }
	switch {
	case s.err != nil:
		why, _, _ := strings.Cut(s.err.Error(), "\n")
		which := "the"
		if len(s.backups) > 0 {
			which = "some"
		}
		warn("%s backups on %s cannot be read yet, so pxrun shows and checks them later, in the second plan: %s", which, s.ID, why)
	case s.Type == "pbs" && (len(s.backups) == 0 || without):
		warn("if backups are missing on %s: %s", s.ID, accessAdvice(s.Section))
	}
	needed := len(open) > 0 || s.err != nil
	if s.Type == "pbs" && needed {
		warn("the Backup Server %s prunes backups on its own, and pxrun cannot prevent that. On that server, disable the prune jobs for datastore %s "+
			"and any sync jobs that remove backups. Leave them disabled until you have run recover_complete", s.Values["server"], s.Values["datastore"])
	}
	if len(open) == 0 || !s.ownLogin() {
		return
	}
	trial := slices.MaxFunc(open, func(a, b storage.Backup) int { return cmp.Compare(len(a.Key), len(b.Key)) })
	conn, err := r.t.Conn(r.ctx, s.via)
	if err == nil {
		err = s.Open(r.ctx, conn, trial)
	}
	if err != nil {
		warn("%s is listed, but cannot be opened: %v. Check encryption_key; and %s",
			trial.Volume, err, accessAdvice(s.Section))
	}
}

// accessAdvice tells how a new user or token gets at the old backups. A token has no right that its user lacks.
func accessAdvice(s config.Section) string {
	login := storage.ServerUser(s)
	who := login
	if user, _, isToken := strings.Cut(login, "!"); isToken {
		who += " and " + user
	}
	return fmt.Sprintf("a Backup Server shows %s only the backups that this user owns or may read. Use the old login, "+
		"or give %s the role DatastoreReader on %s on the server. To create new backups of these guests, this user must also own their backup groups",
		login, who, path.Join("/datastore", s.Values["datastore"], s.Values["namespace"]))
}

// noBackups refuses a recovery that finds nothing.
func (r *recovery) noBackups() error {
	fix := "declare that storage in the site, with its old location (the datastore and namespace, or the export and path)"
	for _, s := range r.guests.Storages {
		if s.Type == "pbs" && !s.Is("disable") {
			fix += fmt.Sprintf(". If it is %s: %s", s.ID, accessAdvice(s))
		}
	}
	if unseen := r.t.Memory().SetbackLog().Find(hidesBackups); unseen != nil {
		fix = unseen.Subject + " was skipped: " + tryAgain
	}
	return r.refuse("no storage has a backup of any guest", "the storage with the backups", fix)
}
