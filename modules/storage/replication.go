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
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/precheck"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed replication.md
var replicationDoc string

type replicationArgs struct {
	Guest    int               `hcl:"guest" min:"100" max:"999999999" doc:"The id of the guest." example:"100"`
	Target   inventory.NodeRef `hcl:"target" doc:"Node that stores the replica." example:"cluster.lab.pve2"`
	Number   *int              `hcl:"number,optional" min:"0" max:"999999999" doc:"Job number (default: the existing job's, or the lowest unused)."`
	Schedule string            `hcl:"schedule,optional" max:"128" doc:"Calendar event (default at creation: every 15 minutes)." example:"\"*/5\""`
	Rate     *float64          `hcl:"rate,optional" min:"1" doc:"Bandwidth limit in MB/s."`
	Comment  string            `hcl:"comment,optional" max:"4096" doc:"A note."`
	Disable  *bool             `hcl:"disable,optional" doc:"Whether the job is disabled."`
	Remove   []string          `hcl:"remove,optional" oneof:"schedule rate comment disable" doc:"Options to unset." example:"[\"rate\"]"`
	Ensure   string            `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"The desired state. Removal also deletes the replica."`
	Within   time.Duration     `hcl:"within,optional" default:"30m" min:"1m" doc:"Time allowed for the first sync or removal."`
}

// Placement asks a recovery to keep the guest off the node that is to get its copy.
func (a *replicationArgs) Placement(string) (ha.Rule, bool) {
	return ha.Rule{
		Type: ha.NodeAffinity, Affinity: ha.Negative, Nodes: ha.Nodes{string(a.Target): 0},
		Resources: []string{fmt.Sprint("ct:", a.Guest), fmt.Sprint("vm:", a.Guest)},
	}, a.Ensure != "absent"
}

// Traits implements traits.Declarer.
func (*replicationArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Storages,
		Rank:   7,
		Part:   traits.AfterStart,
		Import: traits.Import{Runbook: "availability"},
	}
}

// Validate checks what needs no cluster.
func (a *replicationArgs) Validate() error {
	if a.Schedule != "" && cron.CheckJobEvent(a.Schedule) != nil {
		return schema.At("schedule", cron.CheckJobEvent(a.Schedule))
	}
	wanted := a.wanted()
	for _, option := range a.Remove {
		if _, both := wanted[option]; both {
			return schema.At("remove", fmt.Errorf("%s is both set and listed for removal", option))
		}
	}
	if strings.ContainsAny(a.Comment, "\n\r") {
		return schema.At("comment", errors.New("a comment must be a single line"))
	}
	return nil
}

// wanted are the options that the job is to have, by Proxmox's names.
func (a *replicationArgs) wanted() map[string]string {
	out := map[string]string{}
	if a.Schedule != "" {
		out["schedule"] = a.Schedule
	}
	if a.Rate != nil {
		out["rate"] = strconv.FormatFloat(*a.Rate, 'f', -1, 64)
	}
	if a.Comment != "" {
		out["comment"] = a.Comment
	}
	if a.Disable != nil {
		out["disable"] = strconv.Itoa(map[bool]int{true: 1}[*a.Disable])
	}
	return out
}

type replicationOut struct {
	ID       string `hcl:"id" doc:"The job's name, if it exists."`
	Source   string `hcl:"source" doc:"The node that the guest is on."`
	Target   string `hcl:"target" doc:"The node that has the replica."`
	LastSync int64  `hcl:"last_sync" doc:"Last successful sync in Unix seconds, or 0."`
	Failures int    `hcl:"failures" doc:"Failures since the last successful sync."`
	Error    string `hcl:"error" doc:"The error message of the job's last failure."`
}

func replication() module.Module {
	m := module.Define(module.Spec{
		Name: "replication", Summary: "Declare a ZFS replication job, which copies a guest's disks to another node", Doc: replicationDoc, Scope: module.PerCluster,
	}, module.Funcs[replicationArgs, replicationOut]{
		Probes: func(t module.Target, _ replicationArgs) []module.Probe { return probes(t) },
		Plan:   planReplication,
		Read:   readReplication,
	})
	return reconcile.Listed(m, replicationArgs.declares, listReplication)
}

func (a *replicationArgs) gate() string {
	return fmt.Sprintf("replicate guest %d to %s", a.Guest, a.Target)
}

// decision is what the state of a cluster says about a wanted job.
type decision struct {
	source string // the node that the guest is on
	target string // the node that the copy goes to
	job    storage.Job
	exists bool
	turned bool // the guest lives where its copy was wanted, and the copy is where it came from
	diffs  []storage.Difference
}

// decide finds the job of an intent. A guest and a node have at most one job with each other, whichever way it leads.
func (w *world) decide(a replicationArgs) (decision, *module.Refusal) {
	refuse := func(saw, want, look, fix string) (decision, *module.Refusal) {
		return decision{}, &module.Refusal{Gate: a.gate(), Saw: saw, Want: want, Look: look, Fix: fix}
	}
	g, exists := w.guest(a.Guest)
	if !exists {
		return refuse(fmt.Sprintf("there is no guest %d", a.Guest), "a guest with this ID", "cat /etc/pve/.vmlist", "create the guest first, or correct the id")
	}
	d := decision{source: g.Node, target: string(a.Target)}
	_, added := w.earlier.Added[a.Guest]
	if len(w.jobsOf(a, d.source)) == 0 { // an existing job follows its guest
		d.source = cmp.Or(w.earlier.Moved[a.Guest], d.source)
	}
	jobs := w.jobsOf(a, d.source)
	matching := slices.IndexFunc(jobs, func(j storage.Job) bool { return j.Removing == "" && len(a.compare(j)) == 0 })
	switch {
	case d.source == d.target && len(jobs) == 0 && (added || d.source != g.Node):
		return refuse(fmt.Sprintf("an earlier task puts guest %d on the target node %s before the guest has a replica", a.Guest, a.Target),
			"a target other than the guest's own node", "",
			"put the replication task before the HA or migrate task, create the guest on another node, or choose another target")
	case d.source == d.target && len(jobs) == 0:
		return refuse(fmt.Sprintf("guest %d is on the target node %s", a.Guest, a.Target),
			"a target other than the guest's own node", "cat /etc/pve/.vmlist",
			"set the argument \"target\" to the node that should store the replica, or migrate the guest away first")
	case len(jobs) > 1 && matching < 0:
		return decision{}, a.ambiguous(jobs)
	case len(jobs) > 0:
		d.job, d.exists, d.turned = jobs[max(matching, 0)], true, d.source == d.target
		d.target = d.job.Target
	case a.Number != nil && slices.ContainsFunc(w.Jobs, a.names):
		return refuse("job "+a.name(*a.Number)+" has another target", "an unused job number", "pvesr list",
			"omit the \"number\" argument, or remove that job: the target of an existing job cannot be changed")
	}
	if !slices.Contains(w.Nodes, d.target) {
		return refuse(fmt.Sprintf("%s is not a node of the cluster, which has %s", d.target, strings.Join(w.Nodes, ", ")),
			"a node of the cluster", "pvecm nodes", "correct the \"target\" argument, or join the node first")
	}
	if d.exists && a.Number != nil && d.job.ID != a.name(*a.Number) {
		return refuse(fmt.Sprintf("job %s replicates guest %d to %s already", d.job.ID, a.Guest, d.target), "job "+a.name(*a.Number), "cat /etc/pve/replication.cfg",
			"omit the \"number\" argument, or remove the other job; a guest can have only one job for each target")
	}
	if d.exists {
		d.diffs = a.compare(d.job)
	}
	return d, nil
}

// jobsOf lists the jobs that a task can mean while its guest is on a node. Migrations pass the targets around among a
// guest's jobs, and nothing records which job had which (reference §10).
func (w *world) jobsOf(a replicationArgs, node string) []storage.Job {
	own := slices.DeleteFunc(slices.Clone(w.Jobs), func(j storage.Job) bool { return j.Guest != a.Guest })
	direct := slices.IndexFunc(own, func(j storage.Job) bool { return j.Target == string(a.Target) })
	numbered := slices.IndexFunc(own, a.names)
	switch {
	case direct < 0 && node != string(a.Target):
		return nil
	case numbered >= 0 && (direct < 0 || a.Ensure != "absent"):
		return own[numbered : numbered+1]
	case direct >= 0:
		return own[direct : direct+1]
	case a.Number != nil:
		return nil
	}
	for _, other := range w.replications {
		if other.Guest != a.Guest || other.Target == a.Target || other.Ensure == "absent" {
			continue
		}
		theirs := func(j storage.Job) bool {
			return other.names(j) || (other.Number == nil && j.Target == string(other.Target))
		}
		if len(own) > 1 || a.Ensure == "absent" { // one job serves two tasks that name its two ends
			own = slices.DeleteFunc(own, theirs)
		}
	}
	return own
}

func (a *replicationArgs) ambiguous(jobs []storage.Job) *module.Refusal {
	ids := lists.Map(jobs, func(j storage.Job) string { return j.ID + " to " + j.Target })
	return &module.Refusal{
		Gate: a.gate(), Saw: fmt.Sprintf("the guest is on %s, and has the jobs %s", a.Target, strings.Join(ids, ", ")),
		Want: "exactly one job that matches the task", Look: "pvesr list", Fix: "set the argument \"number\" to the number of the intended job",
	}
}

// names reports whether the task has the number of a job.
func (a *replicationArgs) names(j storage.Job) bool {
	return a.Number != nil && j.ID == a.name(*a.Number)
}

func (a *replicationArgs) name(number int) string { return fmt.Sprintf("%d-%d", a.Guest, number) }

// compare says in which options a job differs.
func (a *replicationArgs) compare(j storage.Job) []storage.Difference {
	have := map[string]string{"schedule": j.Schedule, "rate": j.Rate, "comment": j.Comment, "disable": strconv.Itoa(map[bool]int{true: 1}[j.Disabled])}
	wanted := a.wanted()
	var out []storage.Difference
	for _, option := range []string{"comment", "disable", "rate", "schedule"} {
		want, named := wanted[option]
		switch {
		case named && option == "rate" && config.Number(have[option]) == config.Number(want):
		case named && strings.Trim(want, " ") != have[option]:
			out = append(out, storage.Difference{Option: option, Have: have[option], Want: want})
		case slices.Contains(a.Remove, option) && have[option] != map[string]string{"schedule": storage.DefaultSchedule, "disable": "0"}[option]:
			out = append(out, storage.Difference{Option: option, Have: have[option]})
		}
	}
	return out
}

// gates refuses what Proxmox would refuse, or would take and fail at again and again.
func (w *world) gates(a replicationArgs, d decision) *module.Refusal {
	storages := slices.Clone(w.Storages)
	for _, id := range w.coming {
		storages = append(storages, config.Section{Type: "zfspool", ID: id}) // whether it is one is seen when it is there
	}
	ids, why := storage.Replicatable(a.Guest, slices.Concat(w.Drives, w.Paths), storages)
	if why != "" {
		return &module.Refusal{
			Gate: a.gate(), Saw: fmt.Sprintf("guest %d cannot be replicated: %s", a.Guest, why),
			Want: "every local disk on ZFS (zfspool), or marked replicate=0",
			Look: fmt.Sprintf("grep -E '^("+diskkey.All+")[0-9]*:' "+
				"/etc/pve/nodes/%s/*/%d.conf", d.source, a.Guest),
			Fix: "move the guest's disks to a storage of type zfspool, or set replicate=0 on them. Also remove unused disks",
		}
	}
	for _, id := range ids {
		s, there := w.Storage(id)
		if !there {
			continue
		}
		for _, node := range []string{d.source, d.target} {
			if s.Is("disable") || !slices.Contains(storage.NodesOf(s, w.Nodes), node) {
				return &module.Refusal{
					Gate: a.gate(), Saw: fmt.Sprintf("storage %s is not available on %s", id, node), Want: "the same ZFS storage on source and target",
					Look: "pvesh get /storage/" + id, Fix: "enable the storage on that node, or choose another target",
				}
			}
		}
	}
	return nil
}

func planReplication(ctx context.Context, t module.Target, a replicationArgs) ([]module.Change, error) {
	if o := module.Claim(t, a.gate(), fmt.Sprintf("replication of guest %d to %s", a.Guest, a.Target)); o.Ensure(a.Ensure) {
		o.SetAll(a.wanted(), a.Remove...)
	}
	w, err := lookAtJobs(ctx, t, a, "")
	if err != nil {
		return nil, err
	}
	if a.Ensure == "absent" {
		return w.planNoReplication(t, a)
	}
	site := *w.Site
	site.Jobs = slices.DeleteFunc(slices.Clone(w.Jobs), func(j storage.Job) bool {
		return j.Guest == a.Guest && j.Target != string(a.Target) && plannedEarlier(t, module.Delete, j.ID)
	})
	w.Site = &site
	if yes, err := held.Back(ctx, t, a.gate(), held.Recovered(a.Guest)); yes || err != nil {
		return nil, err
	}
	_, exists := w.guest(a.Guest)
	coming := w.earlier.Forecast(a.Guest, exists)
	if refusal := w.earlier.Refuse(a.gate(), a.Guest); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	if !exists {
		if yes, err := held.NotBack(ctx, t, a.gate(), a.Guest); yes || err != nil {
			return nil, err
		}
	}
	if coming != "" && (!exists || t.Situation().Comparing) { // nothing is known of the guest
		a.precheck(t, w.Actors[0], a.name(a.number(t, w.Jobs)), a.wanted(), nil)
		return []module.Change{{
			ID: "replication/" + a.name(a.number(t, w.Jobs)), Host: w.Actors[0], Action: module.Create,
			Summary: a.gate(), Predicted: coming, Setting: true,
			Apply: func(context.Context, module.Target) error { return fmt.Errorf("guest %d does not exist", a.Guest) },
		}}, nil
	}
	d, refusal := w.decide(a)
	if refusal != nil {
		return nil, module.Refusals{refusal}
	}
	id := d.job.ID
	if !d.exists {
		if refusal := w.gates(a, d); refusal != nil {
			return nil, module.Refusals{refusal}
		}
		id = a.name(a.number(t, w.Jobs))
	}
	change := module.Change{ID: "replication/" + id, Host: d.source, Predicted: cmp.Or(coming, w.Coming)}
	for _, r := range w.Drives {
		if r.Guest == a.Guest && slices.Contains(w.coming, r.Storage()) {
			change.Predicted = "storage " + r.Storage() + " is created by an earlier task"
		}
	}
	switch {
	case !d.exists:
		if change.Predicted == "" { // otherwise the run plans the task again
			site, err := readReplicatedGuests(ctx, t, w.Actors[0])
			if err != nil {
				return nil, err
			}
			g, _ := site.Guest(a.Guest)
			loss, refusals := moves.AdmitFirstSync(ctx, t, g, d.target)
			if refusals != nil {
				return nil, refusals
			}
			change.Final = loss
		}
		after := map[string]any{"job": id, "source": d.source, "target": d.target}
		for option, value := range a.wanted() {
			after[option] = value
		}
		a.precheck(t, w.Actors[0], id, a.wanted(), nil)
		change.Action, change.After = module.Create, after
		change.Setting = true // later items must see its number
		change.Summary = fmt.Sprintf("replicate guest %d from %s to %s (job %s)", a.Guest, d.source, d.target, id)
		change.Apply = func(ctx context.Context, t module.Target) error { return createReplication(ctx, t, a, id) }
	case d.job.Removing != "":
		return nil, module.Refusals{{
			Gate: a.gate(), Saw: "job " + id + " is being removed", Want: "a job that is not being removed",
			Look: "cat /etc/pve/replication.cfg", Fix: "wait until the scheduler has removed the job, then apply again",
		}}
	case len(d.diffs) > 0:
		if yes, err := held.Back(ctx, t, "the change of replication job "+id, held.Replication(id)); yes || err != nil {
			return nil, err
		}
		set, gone := split(d.diffs)
		a.precheck(t, w.Actors[0], id, set, gone)
		change.Action = module.Update
		change.Before, change.After = shownDifferences(d.diffs)
		change.Summary = fmt.Sprintf("change %s of replication job %s", optionsOf(d.diffs, nil), id)
		change.Apply = func(ctx context.Context, t module.Target) error { return updateReplication(ctx, t, a, id, d.diffs) }
	default:
		return nil, w.warnReplication(ctx, t, a, d)
	}
	return []module.Change{change}, nil
}

// precheck has a node judge the options of a job. A new job takes the same ones as an update.
func (a *replicationArgs) precheck(t module.Target, host, id string, set map[string]string, gone []string) {
	write := precheck.Put(host, a.gate(), api.Join("/cluster/replication", id), precheck.Params(set, gone))
	write.Type = "local"
	precheck.Ask(t, write)
}

// number is that of a new job. Those that earlier tasks create are taken.
func (a *replicationArgs) number(t module.Target, jobs []storage.Job) int {
	if a.Number != nil {
		return *a.Number
	}
	taken := slices.Clone(jobs)
	for {
		n := storage.FreeNumber(taken, a.Guest)
		if !plannedEarlier(t, module.Create, a.name(n)) {
			return n
		}
		taken = append(taken, storage.Job{ID: a.name(n)})
	}
}

func plannedEarlier(t module.Target, action module.Action, job string) bool {
	return forecast.Of(t).Some(func(c forecast.Change) bool { return c.Action == action && c.ID == "replication/"+job })
}

// warnReplication tells of a job that is as wanted, and whose replica is not current.
func (w *world) warnReplication(ctx context.Context, t module.Target, a replicationArgs, d decision) error {
	if d.turned {
		t.Log(d.source, fmt.Sprintf("guest %d is on the target node, so its replica is on %s", d.job.Guest, d.target))
	}
	if d.job.Disabled && a.Disable == nil {
		t.Output().Found(finding.SwitchedOff("replication job "+d.job.ID, "disable = false"))
	}
	if d.job.Disabled {
		return nil
	}
	for _, node := range []string{d.source, d.target} {
		if !w.View.Online(node) {
			t.Output().Found(finding.Finding{
				Subject: "replication job " + d.job.ID, Host: node, State: finding.Unreachable,
				Text: "replication job " + d.job.ID + " cannot run while the node is offline",
			})
			return nil
		}
	}
	w.warnUnscheduled(t, d.source)
	site, err := readReplicatedGuests(ctx, t, d.source)
	if err != nil {
		return err
	}
	g, _ := site.Guest(d.job.Guest)
	if r := moves.ReadReplica(ctx, t, site.Storages, g, d.target, d.source); r.State != guest.Current && !r.Passing {
		t.Output().Found(finding.Finding{
			Subject: "replication job " + d.job.ID, Host: d.source, State: finding.Failing,
			Text: fmt.Sprintf("%s (check: pvesr status; cat /var/log/pve/replicate/%s)", r, d.job.ID),
		})
	}
	return nil
}

func readReplicatedGuests(ctx context.Context, t module.Target, node string) (*guest.Site, error) {
	return module.Remember(t, "replicated guests", module.UntilWrite, func() (*guest.Site, error) {
		return members.Read(ctx, t, node, guest.Read)
	})
}

// syncOf is how a job went last.
func syncOf(ctx context.Context, t module.Target, source string, job storage.Job) (storage.Sync, error) {
	l, err := members.Read(ctx, t, source, storage.ReadLocal)
	if err != nil {
		return storage.Sync{}, err
	}
	if why, bad := l.Unread["syncs"]; bad {
		return storage.Sync{}, fmt.Errorf("%s: the state of its replication jobs could not be read: %s", source, why)
	}
	return l.Syncs[job.Guest][job.Target], nil
}

func readReplication(ctx context.Context, t module.Target, a replicationArgs) (replicationOut, error) {
	w, err := lookAtJobs(ctx, t, a, "")
	if err != nil {
		return replicationOut{}, err
	}
	d, refusal := w.decide(a)
	if refusal != nil || !d.exists {
		return replicationOut{Source: d.source, Target: d.target}, nil //nolint:nilerr // what is not there has no state
	}
	out := replicationOut{ID: d.job.ID, Source: d.source, Target: d.target}
	if w.View.Online(d.source) {
		sync, err := syncOf(ctx, t, d.source, d.job)
		if err != nil {
			return out, err
		}
		out.LastSync, out.Failures, out.Error = sync.LastSync, sync.Failures, sync.Error
	}
	return out, nil
}

// replicate makes the command of pvesr for options.
func replicate(verb []string, options map[string]string, remove []string) transport.Command {
	c := transport.Command{Argv: append([]string{"pvesr"}, verb...), Timeout: actTimeout}
	for _, option := range []string{"comment", "disable", "rate", "schedule"} {
		if value, ok := options[option]; ok {
			c.Argv = append(c.Argv, "--"+option, value)
		}
	}
	if len(remove) > 0 {
		c.Argv = append(c.Argv, "--delete", strings.Join(remove, ","))
	}
	return c
}
