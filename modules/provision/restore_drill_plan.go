package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// drill is one planned drill.
type drill struct {
	drillArgs
	site      *storage.Site
	nodes     map[string]drillNode
	backup    drillBackup
	copy      drillCopy
	leftovers []drillCopy
	// nextID is the datacenter's option. chosen is the copy's ID if that forbids the default.
	nextID string
	chosen int
}

// spare is the ID of the copy.
func (d *drill) spare() int { return cmp.Or(d.chosen, d.drillArgs.spare()) }

// chooseID gives the copy an ID that the datacenter allows.
func (d *drill) chooseID(ctx context.Context, t module.Target, node string) error {
	rule, err := readIDRule(ctx, t, node, d.nextID)
	why := rule.forbids(d.spare())
	switch {
	case err != nil || why == "":
		return err
	case d.ID != 0:
		return d.refuse(why, wantAllowedID, lookAtIDRule, "remove the \"id\" argument to get an allowed ID")
	}
	taken := map[string]bool{strconv.Itoa(d.Guest): true}
	for _, g := range d.site.Guests {
		taken[g.ID] = true
	}
	if d.chosen = rule.highest(func(id int) bool { return taken[strconv.Itoa(id)] }); d.chosen == 0 {
		return d.refuse("the range of the datacenter's next-id has no free ID", wantAllowedID, lookAtIDRule, "widen the range in the next_id of a datacenter task")
	}
	return nil
}

func (d *drill) gate() string { return fmt.Sprint("restore drill of guest ", d.Guest) }

func (d *drill) refuse(saw, want, look, fix string) error {
	return module.Refusals{{Gate: d.gate(), Saw: saw, Want: want, Look: look, Fix: fix}}
}

func planDrill(ctx context.Context, t module.Target, a drillArgs) (*drill, error) {
	d := &drill{drillArgs: a}
	view, err := members.Recent(ctx, t, d.gate())
	if err != nil {
		return nil, err
	}
	usable := view.Actors
	if len(a.Node) > 0 {
		usable = a.Node
		if !slices.Contains(view.Actors, a.Node[0]) {
			return nil, d.refuse(a.Node[0]+" is not a quorate member, or --limit excludes it", "a node that the run may use",
				"pvecm status", "choose another node, or remove the \"node\" argument")
		}
	}
	if err := d.look(ctx, t, view.Actors); err != nil {
		return nil, err
	}
	if err := d.findBackup(ctx, t, view.Nodes, usable); err != nil {
		return nil, err
	}
	if len(d.backup.unsized) > 0 {
		t.Warn(d.backup.nodes[0], fmt.Sprintf("%s: the backup does not state the size of %s. The size is estimated from the archive, "+
			"and the copy may need much more space than shown",
			d.gate(), strings.Join(d.backup.unsized, ", ")))
	}
	if s, _ := d.site.Storage(storageOf(d.backup.Backup)); s.Type == "pbs" && d.Limit > 0 {
		t.Warn(d.backup.nodes[0], d.gate()+": bwlimit has no effect on a restore from a Backup Server. Use the server's traffic control instead")
	}
	if err := d.judge(); err != nil {
		return nil, err
	}
	return d, d.place()
}

// look reads the storages, and what the nodes have.
func (d *drill) look(ctx context.Context, t module.Target, nodes []string) error {
	conn, err := t.Conn(ctx, nodes[0])
	if err != nil {
		return err
	}
	if d.site, err = storage.Read(ctx, nodes[0], conn); err != nil {
		return err
	}
	if why := d.site.Missing("time", "storages", "guests", "rrd"); why != "" {
		return d.refuse(why, "a readable /etc/pve", "pvecm status", "repair the cluster file system on "+nodes[0])
	}
	if slices.ContainsFunc(d.site.Storages, storage.Incomplete) {
		if err := storage.AskDefaults(ctx, conn, d.site.Storages); err != nil {
			return err
		}
	}
	options, err := pve.ReadDatacenter(ctx, nodes[0], conn)
	if err != nil {
		return err
	}
	d.nextID = options["next-id"]
	if err := d.chooseID(ctx, t, nodes[0]); err != nil {
		return err
	}
	found, err := iter.Mapper[string, drillNode]{MaxGoroutines: readers}.MapErr(nodes, func(node *string) (drillNode, error) {
		r, err := runOn(ctx, t, *node, drillProbe(d.spare()))
		if err != nil {
			return drillNode{}, err
		}
		return parseDrillNode(*node, r.Out())
	})
	d.nodes, d.leftovers = map[string]drillNode{}, nil
	for i, n := range found {
		d.nodes[nodes[i]], d.leftovers = n, append(d.leftovers, n.copies...)
	}
	return err
}

func (d *drill) findBackup(ctx context.Context, t module.Target, all, usable []string) error {
	sources, unseen := backupSources(d.site.Storages, strings.Fields(d.From), all, usable)
	if len(sources) == 0 {
		return d.refuse(fmt.Sprintf("no backup storage %sis enabled on %s", strings.TrimLeft(d.From+" ", " "), strings.Join(usable, ", ")),
			"a storage with backups", "pvesm status --content backup", "set the \"from\" argument to a backup storage")
	}
	if len(unseen) > 0 && len(d.Node) == 0 {
		t.Warn(usable[0], d.gate()+": these storages were not searched, because the run cannot use their nodes: "+strings.Join(unseen, ", "))
	}
	c, err := readCatalog(ctx, t, sources)
	if err != nil {
		return d.refuse(err.Error(), "the lists of all backups", "pvesm status --content backup",
			"repair the storage, or set the \"from\" argument to another storage")
	}
	b, there := storage.Newest(slices.DeleteFunc(c.byGuest[d.Guest], func(b storage.Backup) bool {
		return d.Backup != "" && b.Volume != d.Backup
	}))[d.Guest]
	if !there {
		var searched []string
		for _, s := range sources {
			searched = lists.AppendNew(searched, s.storage)
		}
		return d.refuse(strings.TrimSpace("the guest has no backup "+d.Backup)+" on "+strings.Join(searched, ", "), "a backup",
			fmt.Sprintf("pvesm list %s --vmid %d", searched[0], d.Guest), fmt.Sprintf("create a backup: vzdump %d --storage %s", d.Guest, searched[0]))
	}
	text, err := c.config(ctx, t, d.gate(), b)
	if r, refused := errors.AsType[*module.Refusal](err); refused {
		return d.refuse(r.Saw, r.Want, r.Look, fmt.Sprint("create a new backup: vzdump ", d.Guest))
	}
	d.backup = drillBackup{Backup: b, nodes: c.nodes[b.Volume]}
	d.backup.read(text)
	return err
}

func (d *drill) age() time.Duration { return d.site.Now.Sub(d.backup.Time) }

// judge refuses a backup or an ID that is of no use.
func (d *drill) judge() error {
	b, claims := d.backup, d.nodes[d.backup.nodes[0]].claims
	show := "pvesm extractconfig " + b.Volume
	switch old := storage.TooOld(d.Guest, b.Time, d.site.Now, d.MaxAge); {
	case d.MaxAge > 0 && old != "":
		return d.refuse(old+": "+b.Volume, "a backup no older than "+humanize.Span(d.MaxAge),
			"pvenode task list --typefilter vzdump", fmt.Sprint("create a backup: vzdump ", d.Guest))
	case b.template:
		return d.refuse(b.Volume+" is the backup of a template", "a guest that can be started", show, "test a clone of the template instead")
	case b.size == 0 && len(b.unsized) == 0 && b.kind == guest.VM:
		return d.refuse(b.Volume+" contains no disk", "a backup with data", show, "remove backup=0 from the guest's disks, and create a new backup")
	case len(d.Command) > 0 && b.kind == guest.VM && !b.agent:
		return d.refuse("the VM in "+b.Volume+" has no guest agent", "an agent that runs the command", show,
			"enable the agent and create a new backup. Alternatively, remove the \"command\" argument")
	case len(claims) > 0 && !slices.ContainsFunc(d.leftovers, func(c drillCopy) bool { return c.id == d.spare() }):
		return d.refuse(fmt.Sprintf("the ID %d is in use: see %s", d.spare(), strings.Join(claims, ", ")), "an ID that nothing refers to",
			"qm list; pct list", "set \"id\" to an unused ID")
	}
	return nil
}

// place chooses node and storage in a fixed order, so that a second plan agrees with the first. The place of an
// interrupted drill is taken again: its room is checked once it is cleared.
func (d *drill) place() error {
	for _, old := range d.leftovers {
		if old.of == d.Guest && slices.Contains(d.backup.nodes, old.node) && (d.Storage == "" || d.Storage == old.storage) {
			d.copy = drillCopy{node: old.node, storage: old.storage, of: d.Guest, id: d.spare()}
			return nil
		}
	}
	home := ""
	for _, g := range d.site.Guests {
		if g.ID == strconv.Itoa(d.Guest) {
			home = g.Node
		}
	}
	var lacks []string
	for _, node := range drillFirst(d.backup.nodes, func(node string) bool { return node == home }) {
		for _, s := range drillFirst(d.site.Storages, func(s config.Section) bool { return s.ID == d.backup.home }) {
			if !d.takesDisks(s, node) {
				continue
			}
			row := d.site.Rows[node][s.ID]
			why := d.lacks(node, s.ID, row.Total, row.Total-row.Used)
			if why == "" {
				d.copy = drillCopy{node: node, storage: s.ID, of: d.Guest, id: d.spare()}
				return nil
			}
			lacks = append(lacks, why)
		}
	}
	if len(lacks) == 0 {
		lacks = []string{fmt.Sprintf("no storage %sis enabled for the guest's disks on %s", strings.TrimLeft(d.Storage+" ", " "), strings.Join(d.backup.nodes, ", "))}
		if d.backup.kind == guest.CT && len(d.backup.unsized) > 0 {
			lacks = append(lacks, "a volume without a size limit needs ZFS or a directory")
		}
	}
	return d.noRoom(strings.Join(slices.Compact(lacks), "; "))
}

func (d *drill) noRoom(saw string) error {
	want := fmt.Sprintf("%s for disks plus a reserve of 5%% of the storage, and %s of memory",
		guest.FormatBytes(d.backup.size), guest.FormatBytes(d.backup.memory))
	return d.refuse(saw, want, "pvesm status; free -h", "free up space or memory, or choose another storage or node")
}

func (d *drill) takesDisks(s config.Section, node string) bool {
	content := map[guest.Kind]string{guest.VM: "images", guest.CT: "rootdir"}[d.backup.kind]
	if d.backup.kind == guest.CT && len(d.backup.unsized) > 0 && s.Type != "zfspool" && s.Values["path"] == "" {
		return false // a block device has a size (pve-container 6.1.10, LXC.pm, alloc_disk)
	}
	return (d.Storage == "" || s.ID == d.Storage) && storage.EnabledOn(s, node) && !storage.Rejects(s, content)
}

// lacks says why the copy would crowd other guests on a node and storage; "" if it fits.
func (d *drill) lacks(node, id string, total, free int64) string {
	switch memory := d.nodes[node].memory; {
	case memory < d.backup.memory:
		return fmt.Sprintf("%s has %s of memory available", node, guest.FormatBytes(memory))
	case total == 0:
		return fmt.Sprintf("%s on %s is not active", id, node)
	case free-total/20 < d.backup.size:
		return fmt.Sprintf("%s on %s has %s of %s free", id, node, guest.FormatBytes(free), guest.FormatBytes(total))
	}
	return ""
}

// drillFirst returns a list with the preferred element in front.
func drillFirst[T any](list []T, preferred func(T) bool) []T {
	if i := slices.IndexFunc(list, preferred); i > 0 {
		return slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}
