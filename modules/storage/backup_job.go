package storage

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed backup_job.md
var backupJobDoc string

type backupJobArgs struct {
	ID           string                   `hcl:"id,optional" pve:"id,key" doc:"Job name (default: the task's name)." example:"\"nightly\""`
	Schedule     string                   `hcl:"schedule,optional" pve:"schedule" max:"128" doc:"A Proxmox VE calendar event." example:"\"02:30\""`
	Storage      string                   `hcl:"storage,optional" pve:"storage" doc:"The storage that backups go to." example:"\"pbs\""`
	Guests       []int                    `hcl:"guests,optional" pve:"vmid" each_min:"100" doc:"Guest IDs to back up." example:"[100, 101]"`
	Pool         string                   `hcl:"pool,optional" pve:"pool" doc:"The resource pool whose guests are backed up."`
	All          bool                     `hcl:"all,optional" pve:"all,unset=0" default:"false" doc:"Back up all guests except \"exclude\"."`
	Exclude      []int                    `hcl:"exclude,optional" pve:"exclude" each_min:"100" doc:"The guests to skip when all = true." example:"[900]"`
	Node         inventory.NodeRef        `hcl:"node,optional" pve:"node" doc:"Back up only the guests on this node (default: all nodes)."`
	Mode         string                   `hcl:"mode,optional" pve:"mode" oneof:"snapshot suspend stop" doc:"Mode for running guests (default at creation: snapshot)."`
	Compress     string                   `hcl:"compress,optional" pve:"compress" oneof:"0 1 gzip lzo zstd" doc:"Compression. A Backup Server uses its own."`
	PruneBackups string                   `hcl:"prune_backups,optional" pve:"prune-backups,props" doc:"Retention (default: the storage's)." example:"\"keep-daily=7,keep-weekly=4\""`
	Notes        string                   `hcl:"notes,optional" pve:"notes-template" max:"1024" doc:"Backup notes, with {{guestname}}, {{node}}, {{vmid}} or {{cluster}}." example:"\"{{guestname}}\""`
	Fleecing     map[string]config.Scalar `hcl:"fleecing,optional" pve:"fleecing,props=enabled" doc:"Write buffering, with the keys \"enabled\" and \"storage\"." example:"{ enabled = true, storage = \"local-lvm\" }"`
	Protected    *bool                    `hcl:"protected,optional" pve:"protected" doc:"Whether backups are protected from removal."`
	RepeatMissed *bool                    `hcl:"repeat_missed,optional" pve:"repeat-missed" doc:"Run a missed job later."`
	Enabled      *bool                    `hcl:"enabled,optional" pve:"enabled" doc:"Whether the job runs (default at creation: true)."`
	Comment      string                   `hcl:"comment,optional" pve:"comment" max:"512" doc:"A note."`
	Options      map[string]config.Scalar `hcl:"options,optional" doc:"Additional vzdump options, by name." example:"{ mailnotification = \"failure\" }"`
	Remove       []string                 `hcl:"remove,optional" doc:"Proxmox VE options to unset." example:"[\"prune-backups\"]"`
	NewestWithin time.Duration            `hcl:"newest_within,optional" min:"1m" doc:"Maximum age of each guest's newest backup." example:"\"26h\""`
	OnStale      string                   `hcl:"on_stale,optional" default:"refuse" oneof:"refuse warn" doc:"What happens if newest_within is exceeded."`
	Ensure       string                   `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"The desired state. Removal keeps the backups."`
}

// Traits implements traits.Declarer.
func (*backupJobArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Storages,
		Rank:   6,
		Needs:  []traits.Ref{{Thing: traits.Storage, In: `(.*\.)?storage`}},
		Part:   traits.AfterStart,
		Import: traits.Import{Runbook: "backups"},
	}
}

var jobName = lazy.Compile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,49}$`)

// Validate checks what needs no cluster.
func (a *backupJobArgs) Validate() error {
	if a.ID != "" && !jobName.MatchString(a.ID) {
		return schema.At("id", fmt.Errorf("%q is not a valid name for a job: use at most 50 letters, digits, dots, - and _", a.ID))
	}
	if a.Ensure == "absent" {
		return nil
	}
	ways := 0
	for _, given := range []bool{len(a.Guests) > 0, a.Pool != "", a.All} {
		if given {
			ways++
		}
	}
	switch {
	case a.Schedule == "":
		return schema.At("schedule", errors.New("a backup job needs a schedule"))
	case cron.CheckJobEvent(a.Schedule) != nil:
		return schema.At("schedule", cron.CheckJobEvent(a.Schedule))
	case a.Storage == "":
		return schema.At("storage", errors.New("a backup job needs a storage"))
	case storage.CheckID(a.Storage) != nil:
		return schema.At("storage", storage.CheckID(a.Storage))
	case ways == 0:
		return schema.At("guests", errors.New("specify which guests are backed up: set \"guests\", \"pool\", or all = true"))
	case ways > 1:
		return schema.At("guests", errors.New("set only one of the arguments \"guests\", \"pool\" and \"all\""))
	case len(a.Exclude) > 0 && len(a.Guests) > 0:
		return schema.At("exclude", errors.New("the argument \"exclude\" has no effect with a list of guests"))
	case strings.ContainsAny(a.Comment, "\n\r"):
		return schema.At("comment", errors.New("a comment must be a single line"))
	case strings.ContainsAny(a.Notes, "\n\r"):
		return schema.At("notes", errors.New(`notes must be a single line; write \\n for a line break`))
	}
	all, err := backupJobs.Objects("", *a)
	if err != nil {
		return schema.At("remove", err)
	}
	if wanted := all[0].Values; wanted["pool"] != "" && wanted["exclude"] != "" {
		return schema.At("pool", errors.New("the argument \"exclude\" has no effect with \"pool\": Proxmox VE backs up the whole pool. "+
			"Remove the excluded guests from the pool, or list the guests to back up in the argument \"guests\""))
	}
	return nil
}

// ValidateTask checks the task's name where it is that of the job.
func (a *backupJobArgs) ValidateTask(name string) error {
	if a.ID == "" && !jobName.MatchString(name) {
		return fmt.Errorf("%q is not a valid name for a job: set \"id\" to a valid name", name)
	}
	return nil
}

type backupJobOut struct {
	ID      string           `hcl:"id" doc:"The name of the job."`
	Covered []int            `hcl:"covered" doc:"The guests that the job backs up."`
	Newest  map[string]int64 `hcl:"newest" doc:"With newest_within: each guest's last backup, in Unix seconds."`
	Stale   []int            `hcl:"stale" doc:"With newest_within: guests without a recent backup."`
}

func backupJob() module.Module {
	return reconcile.DefineWith(module.Spec{
		Summary: "Schedule backups, and check that each guest has a recent one", Doc: backupJobDoc,
	}, backupJobs, module.Funcs[backupJobArgs, backupJobOut]{
		Known: func(t module.Target, a backupJobArgs) backupJobOut { return backupJobOut{ID: cmp.Or(a.ID, t.Task())} },
		Read:  readBackupJob,
	})
}

const backupJobKind = "backup_job"

var backupJobs = reconcile.NewPlanner(reconcile.Kind[backupJobArgs]{
	Collection: &reconcile.Collection{Name: backupJobKind, Noun: "backup job", Path: "/cluster/backup", Key: "id", List: listBackupJobs},
	ReadOnly:   []string{repeatedKeys},
	Wants: func(_ backupJobArgs, o object.Object) []object.Object {
		for _, way := range []string{"vmid", "pool", "all", "exclude"} { // the other ways to choose guests go
			if _, chosen := o.Values[way]; !chosen {
				o.Values[way] = ""
			}
		}
		if comment, ok := o.Values["comment"]; ok { // the file's reader drops blanks at the ends, also those of Unicode
			o.Values["comment"] = strings.TrimSpace(comment)
		}
		return []object.Object{o}
	},
	Diff:    storage.DiffBackup,
	Check:   checkBackupJob,
	Natural: jobKeys,
	Review:  reviewBackupJob,
	Describe: func(a backupJobArgs, step reconcile.Step, c *module.Change) {
		switch step.Action {
		case module.Create:
			c.Summary += fmt.Sprintf(": %s to %s at %s", a.choice(), a.Storage, a.Schedule)
			c.Impact.Access = []string{"prune*", "remove", "mode", "script"}
		case module.Delete:
			c.Summary += "; its backups are kept"
		default:
		}
	},
	Omit: func(id string, have object.Values) (notes []string) {
		if slices.Contains(strings.Fields(have[repeatedKeys]), "exclude-path") {
			notes = append(notes, fmt.Sprintf("exclude-path of backup job %s is not imported: a task takes only one path", id))
			delete(have, "exclude-path")
		}
		if have["pool"] != "" && have["exclude"] != "" {
			notes = append(notes, fmt.Sprintf(
				"job %s excludes %s from a pool. Proxmox VE ignores exclusions from a pool, so the exclusion is not imported", id, have["exclude"]))
			delete(have, "exclude")
		}
		return notes
	},
})

func reviewBackupJob(ctx context.Context, s *reconcile.Session, a backupJobArgs, changes []module.Change) ([]module.Change, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	if a.Ensure != "absent" {
		job := "the change of backup job " + cmp.Or(a.ID, s.Target.Task())
		if yes, err := held.Back(ctx, s.Target, job, held.BackupJob(a.Storage, a.Guests)...); yes || err != nil {
			return nil, err
		}
	}
	return changes, CheckChange(ctx, s.Target, nil, &changes[0])
}

// repeatedKeys is the value of a listed job that names the options which its section has more than once.
const repeatedKeys = "(repeated)"

// listBackupJobs reads jobs.cfg, which comes with the storages and guests that the checks need.
func listBackupJobs(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	site, err := recentSite(ctx, s)
	if err != nil {
		return nil, err
	}
	all := object.Objects{}
	for _, job := range site.Backups {
		if job.Type != "vzdump" {
			continue
		}
		all[job.ID] = object.Values{repeatedKeys: strings.Join(job.Repeated, " ")}
		for option := range job.Values {
			all[job.ID][option] = job.Value(option)
		}
	}
	return all, nil
}

func checkBackupJob(ctx context.Context, s *reconcile.Session, a backupJobArgs, step reconcile.Step) error {
	if step.Want.Absent {
		return nil
	}
	a.ID = step.Want.Key
	w, err := recentWorld(ctx, s)
	if err != nil {
		return err
	}
	if refusal := cmp.Or(w.backupTarget(s, a), w.earlier.Refuse("backup job "+a.ID, a.Guests...)); refusal != nil {
		return module.Refusals{refusal}
	}
	for _, id := range storage.Covered(config.Section{Values: step.Want.Values}, w.Guests, w.Pools) {
		s.Forecast = cmp.Or(s.Forecast, w.earlier.Forecast(id, true))
	}
	if a.Enabled == nil || *a.Enabled {
		w.warnUncovered(ctx, s.Target, a, config.Section{Values: step.Want.Values})
	}
	if step.Action != "" {
		return nil
	}
	if a.NewestWithin > 0 { // the backups of recovered guests are old on purpose
		if by, err := held.By(ctx, s.Target, held.Backups(a.Storage)); by != "" || err != nil {
			return err
		}
	}
	job, _ := config.FindSection(w.Backups, a.ID)
	return w.checkAges(ctx, s.Target, a, job)
}

func ids(list []int) string {
	return strings.Join(lists.Map(list, strconv.Itoa), ",")
}

// choice is which guests a job backs up, for people.
func (a *backupJobArgs) choice() string {
	switch {
	case a.All && len(a.Exclude) > 0:
		return "all guests but " + ids(a.Exclude)
	case a.All:
		return "all guests"
	case a.Pool != "":
		return "pool " + a.Pool
	}
	return "guests " + ids(a.Guests)
}

// backupTarget refuses a storage that takes no backups.
func (w *world) backupTarget(session *reconcile.Session, a backupJobArgs) *module.Refusal {
	s, there := w.Storage(a.Storage)
	refuse := func(saw, fix string) *module.Refusal {
		return &module.Refusal{Gate: "backup job " + a.ID, Saw: saw, Want: "a storage that accepts backups", Look: "pvesh get /storage/" + a.Storage, Fix: fix}
	}
	switch coming := forecast.Of(session.Target).MayAddStorage(a.Storage); {
	case !there && slices.Contains(w.coming, a.Storage):
		return nil
	case !there && coming != "":
		session.Forecast = cmp.Or(session.Forecast, coming)
	case !there:
		return refuse(fmt.Sprintf("there is no storage %s", a.Storage), "put a storage task before this one, or correct the name")
	case storage.Rejects(s, "backup"):
		return refuse(fmt.Sprintf("storage %s allows only %s", a.Storage, strings.Join(storage.Content(s), ", ")),
			"add \"backup\" to the storage's content types, or choose another storage")
	case a.Node != "" && !slices.Contains(storage.NodesOf(s, w.Nodes), string(a.Node)):
		return refuse(fmt.Sprintf("storage %s is not enabled on %s", a.Storage, a.Node), "enable the storage on the node, or choose another node")
	}
	return nil
}

// warnUncovered tells of guests that are named and not there, and of guests on nodes that cannot back them up.
func (w *world) warnUncovered(ctx context.Context, t module.Target, a backupJobArgs, wanted config.Section) {
	report := func(what, host string, severity finding.Severity, text string) {
		subject := what + " of backup job " + a.ID
		t.Output().Found(finding.Finding{Subject: subject, Host: host, State: finding.Failing, Severity: severity, Text: text})
	}
	covered := storage.Covered(wanted, w.Guests, w.Pools)
	for _, id := range a.Guests {
		if !slices.Contains(covered, id) && w.earlier.Forecast(id, false) == "" {
			report(fmt.Sprint("guest ", id), "", finding.Warning, fmt.Sprintf("backup job %s lists guest %d, which does not exist", a.ID, id))
		}
	}
	coming := forecast.Of(t).Changes("pool/"+a.Pool) || forecast.Of(t).AwaitsKind("pool")
	if _, known := w.Pools[a.Pool]; a.Pool != "" && !known && !coming {
		report("pool "+a.Pool, "", finding.Critical, fmt.Sprintf("backup job %s backs up pool %s, which does not exist", a.ID, a.Pool))
	}
	s, there := w.Storage(a.Storage)
	if !there {
		return
	}
	nodes := w.nodesOfJob(wanted)
	for _, g := range w.Guests {
		id, _ := strconv.Atoi(g.ID)
		if slices.Contains(covered, id) && !slices.Contains(storage.NodesOf(s, w.Nodes), g.Node) {
			report("guest "+g.ID, g.Node, finding.Critical,
				fmt.Sprintf("guest %d is on this node, but storage %s of backup job %s is not enabled here", id, a.Storage, a.ID))
		}
	}
	w.warnUnscheduled(t, nodes...)
	if forecast.Of(t).Storage(a.Storage) == "" && wanted.Value("script") == "" { // a hook may wake the storage for the job
		w.warnSilent(ctx, t, storageArgs{Type: s.Type, Server: s.Value("server")}, s, nodes, false)
	}
}
