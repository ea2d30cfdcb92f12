package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readyProbe reads what the nodes of a running cluster have room for, before anything is done to them.
func readyProbe(args preflightArgs) transport.Command {
	reads := append(health.LocalReads(), major.UnfinishedRead, health.StorageConfigRead, health.SpaceRead)
	if args.Backups > 0 {
		reads = append(reads, frame.Read{
			Name: "templates", Seconds: 10, Pmxcfs: true,
			Command: `sh -c 'grep -ls "^template: 1" /etc/pve/local/qemu-server/*.conf /etc/pve/local/lxc/*.conf; true'`,
		})
	}
	return frame.Command(90*time.Second, reads...)
}

// rootRoom is what has to be free at / for packages (reference §7.6).
const rootRoom = 1 << 30

// readyNode is what a node says of its room.
type readyNode struct {
	host    string
	err     error
	answers frame.Answers
	// states are those of its storages, and unlisted why they are not known.
	states   []storage.State
	unlisted error
	// members are the nodes of its cluster, and inactive those of them on which a storage is inactive, by storage.
	members  []string
	inactive map[string][]string
	// users counts the nodes on which each storage is enabled.
	users map[string]int
}

func preflightProbes(t module.Target, args preflightArgs) []module.Probe {
	list := members.Probes(t)
	if args.For == "running" {
		for _, p := range members.Probes(t) {
			list = append(list, module.Probe{Host: p.Host, Command: readyProbe(args)},
				module.Probe{Host: p.Host, Command: storage.StatesCall().Command()})
		}
	}
	return list
}

// ready checks what work on a running cluster needs of its nodes: storages that are active and not full, room, sound pools of ZFS, and
// backups if they are asked for.
func (v siteView) ready(ctx context.Context, t module.Target, args preflightArgs) []problem {
	nodes := wait.All(v.states, 64, func(s pve.NodeState) readyNode { return readReady(ctx, t, s.Host, args) })
	var found []problem
	inactive, users := inactiveOn(nodes)
	for _, n := range nodes {
		n.members, n.inactive = pve.NewestConf(v.states).Names(), inactive
		n.users = users
		found = append(found, withUnread(n.judge(args), n.host, n.answers.NotUnderstood())...)
	}
	if args.Backups > 0 {
		found = append(found, v.backups(ctx, t, nodes, args.Backups)...)
	}
	return found
}

func inactiveOn(nodes []readyNode) (byStorage map[string][]string, users map[string]int) {
	byStorage = map[string][]string{}
	users = map[string]int{}
	for _, n := range nodes {
		for _, f := range n.local().UnusableStorages(n.states, n.unlisted) {
			if f.Subject != "unread" {
				byStorage[f.Subject] = append(byStorage[f.Subject], n.host)
				users[f.Subject]++
			}
		}
		for _, s := range n.states {
			if s.Status == "active" {
				users[s.ID]++
			}
		}
	}
	return byStorage, users
}

func (n readyNode) local() health.Local { return health.LocalOf(n.host, n.answers) }

// entry is a storage's section of storage.cfg.
func (n readyNode) entry(id string) config.Section {
	entry, _ := config.FindSection(storage.ParseStorages(n.answers.Text(health.StorageConfigRead.Name)), id)
	return entry
}

// deadStorage names a storage that is dead on this node, and perhaps on all.
func (n readyNode) deadStorage(id string) checks.Problem {
	if all := pve.StorageProblems(id, n.inactive[id], n.users[id]); len(all) == 1 && all[0].Node == "" {
		return all[0]
	}
	return pve.StorageProblem(n.host, id)
}

func readReady(ctx context.Context, t module.Target, host string, args preflightArgs) readyNode {
	n := readyNode{host: host}
	conn, err := t.Conn(ctx, host)
	if err != nil {
		n.err = err
		return n
	}
	n.answers, n.err = frame.Ask(ctx, conn, readyProbe(args))
	if text, why := n.answers.Get(health.StorageConfigRead.Name).Found(); n.err == nil && (text != nil || why != "") {
		n.states, n.unlisted = storage.ReadStates(ctx, conn)
	}
	return n
}

func (n readyNode) judge(args preflightArgs) []problem {
	if n.err != nil {
		return []problem{{
			subject: "space",
			check:   checkRead, host: n.host, saw: "the node's free space cannot be read: " + n.err.Error(),
			want: "readable storage and disk usage", look: "pvesm status; df -h",
		}}
	}
	full := int64(args.Full)
	return slices.Concat(n.storages(full), n.room(args.OldKernels), n.findings(), n.fullPools(full), n.majorUpgrade(args.Mixed))
}

// majorUpgrade keeps other runbooks from a node that is on its way to Proxmox VE 9: they would restart it without boot_ready. The
// check of releases misses the last node, whose pve-manager is of 9 already.
func (n readyNode) majorUpgrade(allowed bool) []problem {
	u, err := major.ParseUnfinished(n.answers.Get(major.UnfinishedRead.Name))
	switch {
	case allowed, err == nil && u.Stage == major.Old:
		return nil
	case err != nil:
		return []problem{{
			subject: "packages",
			check:   checkRead, host: n.host, saw: "the node's package list cannot be read: " + err.Error(),
			want: "a readable package list", look: major.UnfinishedLook,
		}}
	}
	return []problem{{
		is:    checks.Problem{Check: "packages", Node: n.host},
		check: checkMajor, host: n.host, saw: u.String(),
		want: "no unfinished major upgrade", look: major.UnfinishedLook, cure: u.Remedy(),
	}}
}

// storages wants every storage that is for the node active, and not full.
func (n readyNode) storages(full int64) []problem {
	if unread := forms.EssentialUnreadIn(n.unlisted); unread != nil {
		return withUnread(nil, n.host, unread)
	}
	var found []problem
	_, late := errors.AsType[*transport.TimeoutError](n.unlisted)
	for _, f := range n.local().UnusableStorages(n.states, n.unlisted) {
		f.Fault = n.deadStorage(f.Subject)
		f.Remedy = cmp.Or(storage.RemedyForLack(n.entry(f.Subject), n.inactive[f.Subject], n.members), f.Remedy)
		if n.unlisted != nil && !late {
			f.Fault.Causes = append(f.Fault.Causes, checks.Problem{Check: function.Check, Node: n.host, Subject: function.API})
		}
		found = append(found, problemsOf(checkStorages, "every storage of the node active", f)...)
	}
	for _, s := range n.states {
		if s.Status != "active" {
			continue
		}
		entry := n.entry(s.ID)
		entry.ID, entry.Type = s.ID, s.Type // also if storage.cfg could not be read
		for _, f := range n.local().FullStorage(entry, health.StorageUse{Node: n.host, Total: s.Total, Used: s.Used}, full, full) {
			if f.UpgradeSafe {
				f.Severity = pve.Warning
			}
			f.Node = n.host
			found = append(found, problemsOf(checkStorages, fmt.Sprintf("less than %d %%", full), f)...)
		}
	}
	return found
}

// room wants some at / and /boot. A folder without a file system of its own is that above it.
func (n readyNode) room(removesKernels bool) (found []problem) {
	all, err := n.local().FileSystems()
	if err != nil {
		return []problem{{
			is:    checks.Problem{Check: checkRead, Node: n.host, Subject: "space"},
			check: checkSpace, host: n.host, saw: "df: " + err.Error(), want: "readable disk usage", look: "df -h",
		}}
	}
	needs := map[string]int64{"/": rootRoom, "/boot": health.BootNeeds}
	if removesKernels {
		delete(needs, "/boot")
	}
	for _, fs := range all {
		want := fmt.Sprintf("at least %d MiB free", needs[fs.Mount]>>20)
		found = append(found, refusalsOf(checkSpace, want, fs.Findings(n.host, math.MaxInt64, needs[fs.Mount]))...)
	}
	return found
}

// findings are those that status has of the node, judged by their severity.
func (n readyNode) findings() (found []problem) {
	for _, f := range n.local().Findings() {
		if f.Check == health.CheckShares {
			f.Fault = n.deadStorage(f.Problem().Subject)
		}
		if f.Severity != pve.Info {
			found = append(found, problem{
				check: f.Check, host: n.host, is: f.Problem(), warn: !health.Severe(f),
				saw: f.Saw, want: "every ZFS pool ONLINE, and no critical finding", look: f.Look, cure: f.Remedy,
			})
		}
	}
	return found
}

func (n readyNode) fullPools(full int64) (found []problem) {
	for _, p := range n.local().Pools() {
		found = append(found, refusalsOf(health.CheckZFS, fmt.Sprintf("less than %d %%", full), p.Fullness(n.host, full))...)
	}
	return found
}

// backups wants a usable backup of every guest but templates that is no older than a limit, on any storage for backups.
func (v siteView) backups(ctx context.Context, t module.Target, nodes []readyNode, limit time.Duration) []problem {
	var all []storage.Backup
	var found []problem
	asked := map[string]bool{}
	inactive, _ := inactiveOn(nodes)
	for _, n := range nodes {
		for _, id := range n.backupStorages() {
			if asked[id.name] {
				continue
			}
			asked[id.name] = id.shared
			list, err := readBackups(ctx, t, n.host, id.name)
			if err != nil {
				unread := checks.Problem{Check: checkRead, Node: n.host, Subject: "backups:" + id.name}
				if slices.Contains(inactive[id.name], n.host) {
					unread.Causes = []checks.Problem{pve.StorageProblem(n.host, id.name)}
				}
				found = append(found, problem{
					is:    unread,
					check: checkBackups, host: n.host, saw: fmt.Sprintf("the backups on %s cannot be read: %s", id.name, err),
					want: "a readable backup list", look: "pvesm list " + id.name + " --content backup",
				})
			}
			all = slices.AppendSeq(all, maps.Values(list))
		}
	}
	now, err := nodeClock(ctx, t, v.states)
	if err != nil {
		return append(found, problem{
			is:    checks.Problem{Check: checkRead, Subject: "clock"},
			check: checkBackups, saw: "the age of backups cannot be determined: " + err.Error(),
			want: "a node whose clock can be read", look: "date",
		})
	}
	// Every node knows all guests, and of its own whether they are templates.
	wanted := map[int]string{}
	templates := slices.Concat(lists.Map(nodes, readyNode.templates)...)
	for _, s := range v.states {
		for _, g := range s.Guests {
			if id, err := strconv.Atoi(g.ID); err == nil && !slices.Contains(templates, g.ID) {
				wanted[id] = g.Key()
			}
		}
	}
	newest := storage.Newest(all)
	for _, id := range storage.Stale(slices.Sorted(maps.Keys(wanted)), newest, now, limit) {
		p := problem{
			check: checkBackups, is: pve.BackupsProblem(wanted[id], ""), saw: fmt.Sprintf("guests without a recent backup: %d (none)", id),
			want: "a backup of every guest, at most " + humanize.Span(limit) + " old", look: "pvesm list <storage> --content backup",
			cure: fmt.Sprintf("back up the guest: vzdump %d --storage <storage>", id),
		}
		if b, exists := newest[id]; exists {
			causes := []checks.Problem{p.is, pve.BackupsProblem(wanted[id], "failed"), pve.BackupsProblem(wanted[id], "overdue")}
			p.is = checks.Problem{Check: "backup_age", Subject: wanted[id], Causes: causes}
			p.saw = fmt.Sprintf("guests without a recent backup: %d (%s old)", id, humanize.Span(now.Sub(b.Time).Round(time.Minute)))
		}
		found = append(found, p)
	}
	return found
}

type backupStorage struct {
	name   string
	shared bool
}

// backupStorages are the active storages of a node that hold backups.
func (n readyNode) backupStorages() []backupStorage {
	text := n.answers.Text(health.StorageConfigRead.Name)
	sections, _ := config.ParseSections(text)
	var out []backupStorage
	for _, s := range n.states {
		section, ok := config.FindSection(sections, s.ID)
		if ok && (slices.Contains(section.List("content"), "backup") || s.Type == "pbs") {
			out = append(out, backupStorage{s.ID, storage.Shared(section)})
		}
	}
	return out
}

func (n readyNode) templates() []string {
	text := n.answers.Text("templates")
	var out []string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		out = append(out, strings.TrimSuffix(line[strings.LastIndexByte(line, '/')+1:], ".conf"))
	}
	return out
}

// readBackups gives the newest usable backup of each guest on a storage.
func readBackups(ctx context.Context, t module.Target, host, id string) (map[int]storage.Backup, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	return health.ReadUsableBackups(ctx, conn, "localhost", id)
}

// nodeClock is the time by the clock of the first node that tells it: backups bear the times of nodes.
func nodeClock(ctx context.Context, t module.Target, states []pve.NodeState) (time.Time, error) {
	var last error
	for _, s := range states {
		now, err := members.ReadClock(ctx, t, s.Host)
		if err == nil {
			return now, nil
		}
		last = err
	}
	return time.Time{}, last
}
