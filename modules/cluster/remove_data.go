package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// copies finds out which data only a leaving node has. It asks the storages: a replication job is no replica, and
// "shared" in storage.cfg is only a claim.
type copies struct {
	*removal
	t    module.Target
	site *guest.Site
	own  []string // further addresses of the node
}

type stored struct{ Volid, Content string }

// is compares by name: a config may have a linked clone with or without its base.
func (s stored) is(v guest.Volume) bool {
	return strings.HasPrefix(s.Volid, v.Storage+":") && guest.Volume{File: s.Volid}.Name() == v.Name()
}

// disksOf leaves out the media, which hold no data of the guest.
func disksOf(g guest.Guest) []guest.Volume {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v guest.Volume) bool { return v.CDROM || v.CloudInit })
}

// claimedShared reports whether only its option says that a storage is shared.
func claimedShared(s config.Section) bool {
	kind, _ := storage.KindOf(s.Type)
	return s.Is("shared") && !kind.Shared
}

// list asks a node once what it has on a storage. A failure is a warning.
func (c copies) list(ctx context.Context, node, id string) (all []stored, ok bool) {
	found, _ := module.Remember(c.t, "content "+node+" "+id, module.UntilWrite, func() (*[]stored, error) {
		err := members.Query(ctx, c.t, node, api.Get(api.Join("/nodes", node, "storage", id, "content"), nil), &all)
		if err != nil {
			c.t.Warn(c.args.Node, fmt.Sprintf("the node may hold the only copy of data on storage %s, which %s cannot list: %v", id, node, err))
			return nil, nil //nolint:nilnil // the failure is remembered too
		}
		return &all, nil
	})
	if found == nil {
		return nil, false
	}
	return *found, true
}

func (c copies) lists(ctx context.Context, node string, v guest.Volume) bool {
	all, _ := c.list(ctx, node, v.Storage) // what cannot be listed is not there
	return slices.ContainsFunc(all, func(s stored) bool { return s.is(v) })
}

// serves reports whether the leaving node is the server of a storage.
func (c copies) serves(s config.Section) bool {
	server := storage.HostOf(cmp.Or(s.Values["server"], s.Values["portal"]))
	named := strings.HasPrefix(server+".", c.args.Node+".")
	return named || slices.Contains(slices.Concat(c.addrs, c.own), server)
}

// copyProof is what would show that a node has a volume.
type copyProof int

const (
	noCopy copyProof = iota // nothing can
	byKind                  // nothing need: the storage is shared by its kind
	byPath
	byReplica
	byListing
)

// proofOf decides from the configuration alone what a node must be asked about a guest's volume.
func (c copies) proofOf(node string, g guest.Guest, v guest.Volume) copyProof {
	s, known := config.FindSection(c.site.Storages, v.Storage)
	usable := known && storage.EnabledOn(s, node)
	replicated := slices.ContainsFunc(g.Jobs, func(j guest.Job) bool { return j.Target == node })
	switch {
	case v.Storage == "" && v.Declared:
		return byPath
	case !usable, c.serves(s):
		return noCopy
	case storage.NodeLocal(s) && replicated:
		return byReplica
	case storage.NodeLocal(s):
		return noCopy
	case claimedShared(s):
		return byListing
	}
	return byKind
}

// has reports whether a node has a guest's volume, or its replica, when the leaving one is gone.
func (c copies) has(ctx context.Context, node string, g guest.Guest, v guest.Volume) bool {
	switch c.proofOf(node, g, v) {
	case byKind:
		return true
	case byPath:
		_, err := act(ctx, c.t, node, transport.Command{Argv: []string{"test", "-e", v.File}, Timeout: removeTimeout})
		return err == nil
	case byReplica:
		return moves.HasReplica(ctx, c.t, c.site.Storages, node, v)
	case byListing:
		return c.lists(ctx, node, v)
	default:
		return false
	}
}

// holders narrows some nodes to those that have a guest's disks. missing describes the disks that none of them has.
func (c copies) holders(ctx context.Context, nodes []string, g guest.Guest) (_ []string, missing string) {
	var lost []string
	for _, v := range disksOf(g) {
		if rest := lists.Filter(nodes, func(n string) bool { return c.has(ctx, n, g, v) }); len(rest) > 0 {
			nodes = rest
		} else {
			lost = append(lost, v.Key+", "+v.File)
		}
	}
	return nodes, strings.Join(lost, "; ")
}

// elsewhere reports whether another node sees a volume of a storage that is claimed to be shared.
func (c copies) elsewhere(ctx context.Context, s config.Section, v guest.Volume) bool {
	return slices.ContainsFunc(storage.NodesOf(s, c.others()), func(n string) bool { return c.online(n) && c.lists(ctx, n, v) })
}

// ownStorages are those on which the node may have data of its own. It warns of those that the node serves.
func (c copies) ownStorages() (own []config.Section) {
	for _, s := range c.site.Storages {
		if c.serves(s) {
			c.t.Warn(c.args.Node, fmt.Sprintf("the node is the server of storage %s: removing the node loses the only copy of all data on that storage", s.ID))
		} else if (storage.NodeLocal(s) || claimedShared(s)) && storage.DefinedOn(s, c.args.Node) {
			own = append(own, s)
		}
	}
	return own
}

// warnOfLiving names what a running node keeps when its guests have left: backups, files, and volumes without a guest.
func (c copies) warnOfLiving(ctx context.Context) {
	const shown = 10
	for _, s := range c.ownStorages() {
		all, _ := c.list(ctx, c.args.Node, s.ID) // list has warned
		byContent := map[string][]string{}
		for _, item := range all {
			safe := slices.ContainsFunc(c.site.Guests, func(g guest.Guest) bool { // it leaves with its guest, or is a replica
				volume, found := lists.Find(g.Volumes, func(v guest.Volume) bool { return (!v.CDROM || v.CloudInit) && item.is(v) })
				return found && (g.Node == c.args.Node || (len(g.Jobs) > 0 && c.lists(ctx, g.Node, volume)))
			})
			if !safe && (!claimedShared(s) || !c.elsewhere(ctx, s, guest.Volume{Storage: s.ID, File: item.Volid})) {
				byContent[item.Content] = append(byContent[item.Content], item.Volid)
			}
		}
		for _, content := range slices.Sorted(maps.Keys(byContent)) {
			names := byContent[content]
			if more := len(names) - shown; more > 0 {
				names = append(names[:shown], fmt.Sprintf("and %d more (pvesm list %s --content %s)", more, s.ID, content))
			}
			c.t.Warn(c.args.Node, "these volumes are not moved, and the node may hold their only copy: "+strings.Join(names, ", "))
		}
	}
}

// warnOfDead says what may be left on a node that cannot be asked, above all of guests that went elsewhere without it.
func (c copies) warnOfDead(ctx context.Context) {
	node := c.args.Node
	own := c.ownStorages()
	var local []string
	for _, s := range own {
		if !claimedShared(s) {
			local = append(local, s.ID)
		}
	}
	c.t.Warn(node, "the node's storages cannot be read, and may hold the only copy of backups and volumes: "+strings.Join(local, ", "))
	for _, g := range c.site.Guests {
		if g.Node == node || !c.online(g.Node) {
			continue
		}
		failed := g.ByHA() && g.Managed.Service.State == "error"
		for _, v := range disksOf(g) {
			s, suspect := config.FindSection(own, v.Storage)
			unshared := (suspect && !claimedShared(s)) || v.Storage == ""
			unproved := failed && unshared && !moves.HasReplica(ctx, c.t, c.site.Storages, g.Node, v)
			if unproved || (suspect && !c.lists(ctx, g.Node, v)) {
				c.t.Warn(node, fmt.Sprintf("%s may be missing its %s on %s. If the guest came from this node, the only copy of %s is still on this node",
					g, v.Key, g.Node, v.File))
			}
		}
		cameFromIt := func(j guest.Job) bool { return j.Source == node || (j.Target == node && g.ByHA()) }
		if slices.ContainsFunc(g.Jobs, cameFromIt) {
			c.warnOfReplica(ctx, g.Node, g)
		}
	}
}

func (c copies) warnOfReplica(ctx context.Context, on string, g guest.Guest) {
	if replica := moves.DescribeReplica(ctx, c.t, c.site.Storages, on, g); replica != "" {
		c.t.Warn(c.args.Node, fmt.Sprintf("%s has %s. This node holds the only copy of any data that the guest wrote on this node after that time", g, replica))
	}
}
