package provision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// readRecord is nil if no recovery is open.
func (r *recovery) readRecord() (*held.Recovery, error) {
	all, err := readShared[*held.Recovery](r.ctx, r.t, r.guests.From, held.RecoveryFile)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	if all[0].Format > held.RecoveryFormat {
		return nil, fmt.Errorf("%s has format %d: use the newer pxrun version that started this recovery", held.RecoveryFile, all[0].Format)
	}
	return all[0], nil
}

// planOpening is the change that begins or widens the recovery, if one is needed. was may be nil.
func (r *recovery) planOpening(was *held.Recovery, c *catalog, lost []int, chosen []*candidate) ([]module.Change, error) {
	record, node := held.Recovery{Format: held.RecoveryFormat, Since: time.Now().Unix()}, r.guests.From
	if was != nil {
		record = *was
	}
	more := lists.Without(lost, record.Guests...)
	for _, id := range more {
		for _, b := range c.byGuest[id] {
			record.Storages = lists.AppendNew(record.Storages, storageOf(b))
			if !b.Undated {
				record.Newest = max(record.Newest, b.Time.Unix())
			}
		}
	}
	record.Guests = slices.Concat(record.Guests, more)
	known := record.Sources
	record.Sources = map[int]held.Source{}
	maps.Copy(record.Sources, known)
	for _, one := range chosen {
		record.Sources[one.ID] = held.Source{
			Backup: one.backup.Volume, Time: one.backup.Time.Unix(), Retired: one.retired, Lacks: slotsWithoutBackup(one.archived),
		}
	}
	newSources := !maps.Equal(known, record.Sources) && !r.unapproved(held.RecoveryChange)
	edits, err := r.guards(record, lists.Map(record.Guests, strconv.Itoa)) // a new guest may take a lost ID
	if err != nil || (len(edits)+len(more) == 0 && !newSources) {
		return nil, err
	}
	shown := map[string]string{}
	for _, e := range edits {
		shown[e.Path+" "+e.Option] = e.Value
		if !slices.ContainsFunc(record.Back, func(b held.Setting) bool { return b.Path == e.back.Path && b.Option == e.back.Option }) {
			record.Back = append(record.Back, e.back)
		}
	}
	asks, storages := len(more) > 0 && !r.OldIsOff, strings.Join(record.Storages, ", ")
	change := module.Change{
		ID: held.RecoveryChange, Host: node, Action: module.Create, After: shown, Intent: record,
		Summary: "prevent backup jobs, pruning and replication from changing the backups on " + storages + ", until recover_complete",
		Apply: func(ctx context.Context, t module.Target) error {
			if asks {
				if err := t.Outside().Confirm(ctx, node, originalsOff); err != nil {
					next := permit.Set("old_is_off", true).After("if the original guests are powered off, set ")
					return module.Untouched(permit.WithNextStep(err, next))
				}
			}
			err := writeShared(ctx, t, node, held.RecoveryFile, record)
			for _, e := range edits {
				if err == nil {
					err = put(ctx, t, node, e.Setting)
				}
			}
			return err
		},
	}
	if asks {
		change.Summary = "ask you to confirm that the original guests are powered off; then " + change.Summary
	}
	return []module.Change{change}, nil
}

// guardAgain reaches the jobs that were added since a recovery began, when it has nothing left to restore.
func (r *recovery) guardAgain(record *held.Recovery, c *catalog) ([]module.Change, error) {
	if record == nil {
		return nil, nil
	}
	return r.planOpening(record, c, nil, nil)
}

const originalsOff = "Are the old cluster and the original guests powered off, and will they stay off? " +
	"They do not respond, but they could still be running on a disconnected network."

// guard is a setting that keeps the cluster away from the old backups, with the setting that reverts it.
type guard struct {
	held.Setting
	back held.Setting
}

// plain is a string or a number of the API, as text.
type plain string

// UnmarshalJSON implements json.Unmarshaler.
func (p *plain) UnmarshalJSON(text []byte) error {
	*p = plain(strings.Trim(string(text), `"`))
	return nil
}

// guards are the settings that are still needed, for the storages with the backups and the guests that come back.
func (r *recovery) guards(record held.Recovery, ids []string) (all []guard, err error) {
	storages := record.Storages
	set := func(path, option, was, value string) {
		if was != value {
			all = append(all, guard{held.Setting{Path: path, Option: option, Value: value}, held.Setting{Path: path, Option: option, Value: was}})
		}
	}
	recovered := func(id string) bool { return slices.Contains(ids, id) }
	for _, s := range r.guests.Storages {
		if slices.Contains(storages, s.ID) {
			keep := s.Values["prune-backups"] // without any, vzdump.conf decides
			set(api.Join("/storage", s.ID), "prune-backups", keep, "keep-all=1")
		}
	}
	jobs, err := fetchList[map[string]plain](r.ctx, r.t, []string{r.guests.From}, api.Get("/cluster/backup", nil))
	for _, job := range jobs {
		path, named, left := api.Join("/cluster/backup", string(job["id"])), string(job["vmid"]), string(job["exclude"])
		others := slices.DeleteFunc(config.SplitList(named), recovered)
		pool := poolToReplace(job, record.Back)
		if pool != "" {
			others = lists.AppendNew(others, slices.DeleteFunc(r.existingMembers(pool), recovered)...)
		}
		inPool := func(id string) bool { n, _ := strconv.Atoi(id); return r.pools[n] == pool }
		switch {
		case job["enabled"] == "0", job["pool"] != "" && !slices.ContainsFunc(ids, inPool):
		case (pool != "" || named != "") && len(others) == 0:
			set(path, "enabled", "1", "0")
		case pool != "": // Proxmox VE ignores exclusions from a pool, so the job lists the other members instead.
			if !slices.Equal(others, config.SplitList(named)) {
				list := held.Setting{Path: path, Option: "vmid", Value: strings.Join(others, ",")}
				all = append(all, guard{Setting: list, back: held.Setting{Path: path, Option: "pool", Value: pool}})
			}
		case named != "" && len(others) < len(config.SplitList(named)):
			set(path, "vmid", named, strings.Join(others, ","))
		case job["all"] == "1", left != "" && named == "":
			more := lists.Without(ids, config.SplitList(left)...)
			set(path, "exclude", left, strings.Trim(left+","+strings.Join(more, ","), ","))
		}
	}
	if err != nil {
		return nil, err
	}
	jobs, err = fetchList[map[string]plain](r.ctx, r.t, []string{r.guests.From}, api.Get("/cluster/replication", nil))
	for _, job := range jobs { // a replica may be newer than the backup
		if recovered(string(job["guest"])) && job["disable"] != "1" {
			set(api.Join("/cluster/replication", string(job["id"])), "disable", "", "1")
		}
	}
	return all, err
}

// poolToReplace is the pool that a backup job selects, or that it selected before the recovery gave it a list of guests.
func poolToReplace(job map[string]plain, back []held.Setting) string {
	if job["vmid"] == "" {
		return string(job["pool"])
	}
	path := api.Join("/cluster/backup", string(job["id"]))
	return lists.First(back, func(s held.Setting) bool { return s.Path == path && s.Option == "pool" }).Value
}

// existingMembers are the IDs of a pool's guests that exist. A backup job fails for any other ID in its list.
func (r *recovery) existingMembers(pool string) (ids []string) {
	for _, g := range r.guests.Guests {
		if r.pools[g.ID] == pool {
			ids = append(ids, strconv.Itoa(g.ID))
		}
	}
	return ids
}

// put makes a setting. An empty value removes the option.
func put(ctx context.Context, t module.Target, node string, s held.Setting) error {
	if id, ok := strings.CutPrefix(s.Path, "/storage/"); ok {
		argv := []string{"pvesm", "set", id, "--" + s.Option, s.Value}
		if s.Value == "" {
			argv = []string{"pvesm", "set", id, "--delete", s.Option}
		}
		_, err := members.Run(ctx, t, node, "pvesm set", transport.Command{Argv: argv})
		return err
	}
	params := url.Values{s.Option: {s.Value}}
	if s.Value == "" {
		params = url.Values{"delete": {s.Option}}
	}
	if s.Option == "pool" {
		params.Set("delete", "vmid")
	}
	return members.Call(ctx, t, node, api.Call{Method: http.MethodPut, Path: s.Path, Params: params}, nil)
}

// takenBack are the settings that end a recovery. In the lists of a job it reverts only its own guests, since people may
// have edited the job meanwhile.
func takenBack(record *held.Recovery, jobs []map[string]plain) (back []held.Setting) {
	own := func(id string) bool { n, _ := strconv.Atoi(id); return slices.Contains(record.Guests, n) }
	for _, s := range record.Back {
		job := lists.First(jobs, func(job map[string]plain) bool { return api.Join("/cluster/backup", string(job["id"])) == s.Path })
		if s.Option == "pool" && job["vmid"] == "" { // the list that replaced the pool is gone
			continue
		}
		if s.Option == "vmid" || s.Option == "exclude" {
			if job[s.Option] == "" { // the job is gone, or chooses its guests in another way now
				continue
			}
			ids := config.SplitList(string(job[s.Option]))
			if s.Option == "exclude" {
				ids = slices.DeleteFunc(ids, own)
			}
			for _, id := range config.SplitList(s.Value) {
				if own(id) {
					ids = lists.AppendNew(ids, id)
				}
			}
			s.Value = strings.Join(ids, ",")
		}
		back = append(back, s)
	}
	return back
}

// removedSince matches the answer about a job or a storage that is gone.
var removedSince = lazy.Compile(`(?i)no such|does not exist|not found`)

// planCompletion ends the recovery, and takes its settings back.
func (r *recovery) planCompletion() ([]module.Change, error) {
	record, err := r.readRecord()
	if err != nil {
		return nil, err
	}
	if record == nil {
		return r.planForgetting(), nil
	}
	var refusals module.Refusals
	var abandoned []string
	for _, id := range record.Guests {
		switch g, there := r.Guest(id); {
		case there && halfRestored(g, r.texts[id]):
			refusals = append(refusals, r.refuse(g.String()+" is not fully recovered", "fully recovered guests", "run pxrun apply recover again"))
		case there:
			refusals = append(refusals, r.admitRelease(g, record.Sources[id])...)
			for _, node := range r.Names() {
				if job, _ := g.JobTo(node); job.Disabled && node != g.Node { // the completion enables the job
					_, more := moves.AdmitFirstSync(r.ctx, r.t, g, node)
					refusals = append(refusals, more...)
				}
			}
		case r.of(id).Ensure == "absent":
		case r.declared[id] != nil:
			refusals = append(refusals, r.refuse(fmt.Sprintf("the site declares %s, which has not been recovered", r.declared[id]),
				"a recovery that includes all guests of the site", "recover the guest with pxrun apply recover, or remove it from the site"))
		default:
			abandoned = append(abandoned, strconv.Itoa(id))
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	if len(abandoned) > 0 && !r.t.Performing() {
		r.t.Warn("", "these guests have a backup and were not recovered: "+strings.Join(abandoned, ", "))
	}
	node, shown, storages := r.guests.From, map[string]string{}, strings.Join(record.Storages, ", ")
	jobs, err := fetchList[map[string]plain](r.ctx, r.t, []string{node}, api.Get("/cluster/backup", nil))
	if err != nil {
		return nil, err
	}
	back := takenBack(record, jobs)
	for _, s := range back {
		shown[s.Path+" "+s.Option] = cmp.Or(s.Value, "removed")
	}
	return []module.Change{{
		ID: held.RecoveryChange + "/complete", Host: node, Action: module.Delete, After: shown,
		Summary: "end the recovery: backup jobs, pruning and replication may change the backups on " + storages,
		Impact: module.Impact{Permanent: fmt.Sprintf("the loss of old backups and replicas of the guests %v: pruning may delete even "+
			"the backup that a guest was restored from, unless you protect that backup first", record.Guests)},
		Apply: func(ctx context.Context, t module.Target) error {
			for _, s := range back {
				if err := put(ctx, t, node, s); err != nil && !removedSince.MatchString(err.Error()) {
					return err
				}
			}
			if err := writeShared(ctx, t, node, held.RecoveryFile, nil); err != nil {
				return err
			}
			return writeShared(ctx, t, node, termsFile, nil)
		},
	}}, nil
}

// startingTask is the arguments of a task that has HA start guests.
type startingTask interface{ Starts(sid string) bool }

// admitRelease judges a finished guest before the terms end, and the site's tasks may start it.
func (r *recovery) admitRelease(g guest.Guest, from held.Source) module.Refusals {
	if w := r.misfit(g, from); from.Backup != "" && w.Saw != "" {
		saw := fmt.Sprintf("%s: %s", g, w.Saw)
		return module.Refusals{r.refuse(saw, "guests that match the recovery's settings", "run pxrun apply recover again")}
	}
	for task, args := range depends.Declared[startingTask](r.t) {
		if !args.Starts(g.SID()) || g.Managed.State == "started" {
			continue
		}
		if _, now := r.nodeOf(g); now.Running() {
			continue
		}
		saw := fmt.Sprintf("the task %s would make HA start %s, which the recovery has left stopped", task, g)
		stopped := arrival{blueprint: blueprint{g, guestconf.Parse(g.Kind, r.texts[g.ID])}}
		w := cmp.Or(r.addressTaken(stopped, r.addressesInUse()), r.lacksData(g, from))
		if w.Saw == "" && from.Retired && !r.wanted(g.ID) {
			w.Saw = string(stopAbandoned)
			w.Fix = fmt.Sprintf("start the guest yourself on %s: %s start %d", g.Node, g.Kind.Tool(), g.ID)
		}
		if w.Saw != "" {
			fix := "remove the guest from that task; or " + w.Fix
			return module.Refusals{r.refuse(saw+": "+w.Saw, "only guests that are meant to run", fix)}
		}
		r.warnOnce(saw)
	}
	return nil
}
