package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"path"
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
func (v siteView) ready(ctx context.Context, t module.Target, args preflightArgs, clocks []pve.ClockReading) findings {
	nodes := wait.All(v.states, 64, func(s pve.NodeState) readyNode { return readReady(ctx, t, s.Host, args) })
	found := judgeReady(nodes, pve.NewestConf(v.states).Names(), args)
	if args.Backups > 0 && len(clocks) > 0 {
		found = append(found, v.backups(ctx, t, nodes, clocks[0].To, args.Backups)...) // backups bear the times of nodes
	}
	return found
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

// judgeReady judges each node, and then names the storages that are dead on some or all of them.
func judgeReady(nodes []readyNode, members []string, args preflightArgs) (found findings) {
	entries, activeOn := map[string]config.Section{}, map[string][]string{}
	for _, n := range nodes {
		found = append(found, pve.WithUnread(n.judge(args), n.host, n.answers.NotUnderstood())...)
		for _, entry := range n.entries() {
			entries[entry.ID] = entry
		}
		for _, s := range lists.Filter(n.states, storage.State.IsActive) {
			activeOn[s.ID] = append(activeOn[s.ID], n.host)
		}
	}
	for id, entry := range entries {
		deadOn := health.NameDeadStorage(found, entry, activeOn[id])
		for i, f := range found {
			if f.Check == checkStorages && f.Subject == id {
				found[i].Remedy = cmp.Or(storage.RemedyForLack(entry, deadOn, members), f.Remedy)
			}
		}
	}
	return found
}

func (n readyNode) local() health.Local { return health.LocalOf(n.host, n.answers) }

// entries are the sections of storage.cfg.
func (n readyNode) entries() []config.Section {
	return storage.ParseStorages(n.answers.Text(health.StorageConfigRead.Name))
}

// entry is the section of a listed storage. It has the ID and the type even if storage.cfg could not be read.
func (n readyNode) entry(s storage.State) config.Section {
	entry, _ := config.FindSection(n.entries(), s.ID)
	entry.ID, entry.Type = s.ID, s.Type
	return entry
}

func (n readyNode) judge(args preflightArgs) (found findings) {
	if n.err != nil {
		found.refuse(checkRead, n.host, "the node's free space cannot be read: "+n.err.Error(), "readable storage and disk usage",
			"pvesm status; df -h", "").Subject = "space"
		return found
	}
	full := int64(args.Full)
	found = append(n.storages(full), n.room(args.OldKernels)...)
	for _, f := range n.local().Findings() {
		if health.Severe(f) {
			f.Severity = pve.Critical
		}
		if f.Severity != pve.Info {
			found.adopt(f.Check, "every ZFS pool ONLINE, and no critical finding", f)
		}
	}
	for _, p := range n.local().Pools() {
		found.adopt(health.CheckZFS, fmt.Sprintf("less than %d %%", full), rated(pve.Critical, p.Fullness(n.host, full)...)...)
	}
	return append(found, n.majorUpgrade(args.Mixed)...)
}

// majorUpgrade keeps other runbooks from a node that is on its way to Proxmox VE 9: they would restart it without boot_ready. The
// check of releases misses the last node, whose pve-manager is of 9 already.
func (n readyNode) majorUpgrade(allowed bool) (found findings) {
	switch u, err := major.ParseUnfinished(n.answers.Get(major.UnfinishedRead.Name)); {
	case allowed:
	case err != nil:
		found.refuse(checkRead, n.host, "the node's package list cannot be read: "+err.Error(), "a readable package list", major.UnfinishedLook, "").Subject = "packages"
	case u.Stage != major.Old:
		found.refuse(checkMajor, n.host, u.String(), "no unfinished major upgrade", major.UnfinishedLook, u.Remedy()).Fault = checks.Problem{Check: "packages", Node: n.host}
	}
	return found
}

// storages wants every storage that is for the node active, and not full.
func (n readyNode) storages(full int64) (found findings) {
	if unread := forms.EssentialUnreadIn(n.unlisted); unread != nil {
		return pve.WithUnread(nil, n.host, unread)
	}
	for _, f := range n.local().UnusableStorages(n.states, n.unlisted) {
		if n.unlisted != nil && !storage.TimedOut(n.unlisted) {
			f.Fault.Causes = append(f.Fault.Causes, checks.Problem{Check: function.Check, Node: n.host, Subject: function.API})
		}
		found.adopt(checkStorages, "every storage of the node active", f)
	}
	for _, s := range lists.Filter(n.states, storage.State.IsActive) {
		for _, f := range n.local().FullStorage(n.entry(s), health.StorageUse{Node: n.host, Total: s.Total, Used: s.Used}, full, full) {
			f.Node = n.host
			found.adopt(checkStorages, fmt.Sprintf("less than %d %%", full), f)
		}
	}
	return found
}

// room wants some at / and /boot. A folder without a file system of its own is that above it.
func (n readyNode) room(removesKernels bool) (found findings) {
	all, err := n.local().FileSystems()
	if err != nil {
		found.refuse(checkSpace, n.host, "df: "+err.Error(), "readable disk usage", "df -h", "").Fault = checks.Problem{Check: checkRead, Node: n.host, Subject: "space"}
		return found
	}
	needs := map[string]int64{"/": rootRoom, "/boot": health.BootNeeds}
	if removesKernels {
		delete(needs, "/boot")
	}
	for _, fs := range all {
		want := fmt.Sprintf("at least %d MiB free", needs[fs.Mount]>>20)
		found.adopt(checkSpace, want, rated(pve.Critical, fs.Findings(n.host, math.MaxInt64, needs[fs.Mount])...)...)
	}
	return found
}

// backups wants a usable backup of every guest but templates that is no older than a limit, on any storage for backups.
func (v siteView) backups(ctx context.Context, t module.Target, nodes []readyNode, now time.Time, limit time.Duration) findings {
	newest, found := readBackups(ctx, t, nodes)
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
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		why := storage.TooOld(id, newest[id].Time, now, limit)
		if why == "" {
			continue
		}
		f := found.refuse(checkBackups, "", why, "a backup of every guest, at most "+humanize.Span(limit)+" old",
			"pvesm list <storage> --content backup", fmt.Sprintf("back up the guest: vzdump %d --storage <storage>", id))
		f.Fault = pve.BackupsProblem(wanted[id], "")
		if _, exists := newest[id]; exists {
			causes := []checks.Problem{f.Fault, pve.BackupsProblem(wanted[id], "failed"), pve.BackupsProblem(wanted[id], "overdue")}
			f.Fault = checks.Problem{Check: "backup_age", Subject: wanted[id], Causes: causes}
		}
	}
	return found
}

func (n readyNode) templates() []string {
	return lists.Map(strings.Fields(string(n.answers.Text("templates"))), func(file string) string { return strings.TrimSuffix(path.Base(file), ".conf") })
}

// readBackups returns the newest usable backup of each guest, and a finding for each storage that cannot be listed.
func readBackups(ctx context.Context, t module.Target, nodes []readyNode) (newest map[int]storage.Backup, found findings) {
	var all []storage.Backup
	listedForAll := map[string]bool{}
	for _, n := range nodes {
		for _, s := range n.states {
			entry := n.entry(s)
			holdsBackups := s.Type == "pbs" || slices.Contains(entry.List("content"), "backup")
			if !holdsBackups || s.Status == "disabled" || listedForAll[s.ID] {
				continue
			}
			listedForAll[s.ID] = storage.Shared(entry)
			list, err := members.Read(ctx, t, n.host, func(ctx context.Context, _ string, conn transport.Conn) (map[int]storage.Backup, error) {
				return health.ReadUsableBackups(ctx, conn, "localhost", s.ID)
			})
			all = slices.AppendSeq(all, maps.Values(list))
			if err == nil {
				continue
			}
			f := found.refuse(checkBackups, n.host, fmt.Sprintf("the backups on %s cannot be read: %s", s.ID, err), "a readable backup list", "pvesm list "+s.ID+" --content backup", "")
			f.Fault = checks.Problem{Check: checkRead, Node: n.host, Subject: "backups:" + s.ID}
			if !s.IsActive() {
				f.Fault.Causes = []checks.Problem{pve.StorageProblem(n.host, s.ID)}
			}
		}
	}
	return storage.Newest(all), found
}
