package labsite

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	pveguest "github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lab"
	labstorage "github.com/pxrun/pxrun/lab/storage"
	"github.com/pxrun/pxrun/runbooks"
)

// lostKinds are what no new machine has, unless its lab block says so. Hardware is still assumed.
var lostKinds = []string{
	aBridge, aStorage, aVolume, aPath, aTemplate, aPool, aDiskPool, aPCIMapping, aUSBMapping, aDirMapping, "content",
}

// Lost starts the lab of a site whose cluster is gone: new machines like the old ones, and the servers with the backups.
// notes say what it lacks.
func Lost(ctx context.Context, s *snapshot.Snapshot, doc *runbooks.Document, o Options) (_ *lab.Lab, notes []string, err error) {
	old, _ := config.ParseSections([]byte(s.Files["storage.cfg"])) // the snapshot has written it
	root := slices.IndexFunc(old, func(one config.Section) bool { return one.ID == "local-zfs" && one.Value("pool") == "rpool/data" })
	o.lost, o.onZFS = true, root >= 0
	if surveyed, ok := lists.Find(s.Nodes, func(n snapshot.Node) bool { return n.Version != "" }); ok {
		o.Release = release(surveyed.Version)
	}
	c := &copied{}
	c.spec, _ = siteSpec(doc, o, true)
	c.spec.Assumed = slices.DeleteFunc(c.spec.Assumed, func(one string) bool { return strings.HasPrefix(one, aDiskPool+" ") })
	for _, h := range doc.Site.Hosts {
		if h.Node != nil {
			blank(machineOf(&c.spec, h.Name), h.Node.Lab.Has, o.onZFS)
		}
	}
	reloads := assume(&c.spec, doc, o)
	for i := range c.spec.Hosts {
		h := &c.spec.Hosts[i]
		if n, ok := s.Node(h.Name); ok && n.Version != "" {
			c.likeOld(h, n)
		} else if h.PVE != "" {
			c.note("the size of %s, which is missing from the snapshot", h.Name)
		}
	}
	for _, one := range old {
		if _, read := s.Backups[one.ID]; read {
			c.storage(s, one)
		}
	}
	c.addBackups(s, doc)
	for _, g := range s.Guests {
		c.keepDisks(old, g)
	}
	made, err := o.start(ctx, "site", c.spec, reloads)
	if err != nil {
		return nil, nil, err
	}
	return made, c.notes, c.putBackups(made)
}

// blank takes the pools and volume groups from a node that neither the installer makes nor its lab block names.
func blank(h *lab.HostSpec, has []string, onZFS bool) {
	gone := func(name string) bool {
		pool, _, _ := strings.Cut(name, "/")
		return !slices.Contains(has, pool) && (pool != "rpool" || !onZFS)
	}
	h.Pools, h.Groups = slices.DeleteFunc(h.Pools, gone), slices.DeleteFunc(h.Groups, gone)
	if onZFS {
		h.Pools = added(h.Pools, "rpool/data")
	}
}

// likeOld gives a new machine the hardware and the subscription of the old one.
func (c *copied) likeOld(h *lab.HostSpec, n snapshot.Node) {
	h.MemoryMiB, h.CPUs, h.CPUModel, h.CPULevel = int(n.Memory>>20), n.CPUs, n.CPUModel, level(n.CPUFlags)
	h.Sizes = sizesOf(n)
	if n.Subscribed {
		h.Subscription, c.spec.Assumed = labSubscription, added(c.spec.Assumed, "subscription key")
	}
	for i, d := range h.Disks {
		for _, old := range n.Disks {
			if old.Device == d.Device || slices.ContainsFunc(old.Names, func(name string) bool { return path.Base(name) == d.ID }) {
				h.Disks[i].Size = old.Size
			}
		}
	}
	for name, text := range n.Files {
		if _, there := h.Files[name]; !there && (strings.HasPrefix(name, "/dev/") || strings.HasPrefix(name, "/sys/")) {
			addFile(h, name, text)
		}
	}
	// The site takes these addresses as given. The lab would make a bridge for each, which the old node may not have had.
	for i, link := range lists.Without(h.Links, h.Address) {
		if i == 0 {
			h.Interfaces = []lab.Interface{{Name: "vmbr0", Addresses: []string{h.Address + usualPrefix(h.Address)}}}
		}
		name := fmt.Sprint("link", i)
		for _, old := range n.Interfaces {
			if old.Name != "vmbr0" && len(old.Addresses) > 0 && own(old.Addresses[0], link) == 1 {
				name = old.Name
			}
		}
		h.Interfaces = append(h.Interfaces, lab.Interface{Name: name, Addresses: []string{link + usualPrefix(link)}})
		c.spec.Assumed = added(c.spec.Assumed, "address on "+name)
	}
}

func usualPrefix(address string) string {
	return map[bool]string{true: "/64", false: "/24"}[strings.Contains(address, ":")]
}

// placed is a backup with its server, and its datastore, export or share.
type placed struct {
	server, place string
	labstorage.Backup
}

var (
	diskSize = re(`\bsize=(\w+)`)
	usedFile = re(`([\w.-]+):(iso|snippets)/([^,\s]+)`)
	diskFile = re(`([\w.-]+):(\d+/(?:vm|base)-\d+-disk-\d+\.\w+)(?:.*,size=([\w.]+))?`)
)

// addBackups notes the snapshot's backups for putBackups. doc may be nil.
func (c *copied) addBackups(s *snapshot.Snapshot, doc *runbooks.Document) {
	if s.Backups == nil {
		return
	}
	c.note("the firewall rules in backups, and some backups: the lab has only each guest's newest %d backups on shared storages",
		snapshot.KeptBackups)
	sections, _ := config.ParseSections([]byte(s.Files["storage.cfg"])) // the snapshot has written it
	snippets, bytes := snippetNames(doc), map[int]int64{}
	for _, one := range sections {
		server, place := placeOf(one)
		stored, read := s.Backups[one.ID]
		holders := []string{server}
		if stored.Unread != "" {
			c.note("some backups on %s: %s", one.ID, stored.Unread)
		}
		switch h := c.at(server); {
		case !read:
			continue
		case one.Type == "dir":
			holders, place = nil, one.Value("path")
			c.onNodes(one.Value("nodes"), func(h *lab.HostSpec) { holders = append(holders, h.Name) })
			c.note("the file system that is mounted for storage %s: in the lab, each node keeps its backups in a local folder", one.ID)
		case server == "" || h == nil:
			c.note("the backups on %s: the storage server cannot be simulated", one.ID)
			continue
		case h.PVE != "" && c.formed.Files == nil:
			c.note("the backups on %s: they are lost with %s", one.ID, h.Name)
			continue
		}
		for _, b := range stored.List {
			text := snippets.Replace(b.Config)
			backup := labstorage.Backup{
				Kind: b.Kind, ID: b.Guest, Time: b.Time, Size: b.Size, Config: text, Verification: b.Verification, Fingerprint: b.Key,
				Namespace: one.Value("namespace"), Folder: config.ParseProperties(one.Value("content-dirs"), "")["backup"],
				Notes: b.Node,
			}
			for _, holder := range holders {
				c.backups = append(c.backups, placed{holder, place, backup})
			}
			c.keepFiles(sections, text)
			bytes[b.Guest] = 0
			for _, m := range diskSize.FindAllStringSubmatch(text, -1) {
				bytes[b.Guest] += pveguest.ParseSize(m[1])
			}
		}
	}
	const usualSpeed, longest = 200, 600 // MiB a second, and seconds for all guests
	var total int64
	for _, n := range bytes {
		total += n >> 20
	}
	if total/longest > usualSpeed {
		c.spec.DiskSpeed = int(total / longest)
		c.note("realistic copy times: simulated disks write %d MiB per second, to keep the rehearsal short", c.spec.DiskSpeed)
	}
}

func placeOf(one config.Section) (server, place string) {
	return one.Value("server"), cmp.Or(one.Value("datastore"), one.Value("export"), one.Value("share"))
}

// keepFiles puts the ISO images and snippets that a config names onto their shares, which outlive the cluster.
func (c *copied) keepFiles(storages []config.Section, text string) {
	for _, m := range usedFile.FindAllStringSubmatch(text, -1) {
		c.keepFile(storages, m[1], path.Join(map[string]string{"iso": "template"}[m[2]], m[2], m[3]))
	}
}

// keepDisks does the same for a guest's disks. Beside them a recovery creates no blank guest.
func (c *copied) keepDisks(storages []config.Section, g snapshot.Guest) {
	for _, m := range diskFile.FindAllStringSubmatch(g.Config, -1) {
		c.keepFile(storages, m[1], fmt.Sprintf("images/%s,%d", m[2], pveguest.ParseSize(m[3])))
	}
}

func (c *copied) keepFile(storages []config.Section, id, file string) {
	section, found := lists.Find(storages, func(one config.Section) bool { return one.ID == id })
	if !found {
		return
	}
	server, place := placeOf(section)
	if h := c.at(server); h != nil && h.PVE == "" {
		if e := slices.IndexFunc(h.Exports, func(e labstorage.Export) bool { return e.Name == place }); e >= 0 {
			h.Exports[e].Files += file + "\n"
		}
	}
}

// snippetNames gives the snippets that a site makes their names back, which a snapshot hides.
func snippetNames(doc *runbooks.Document) *strings.Replacer {
	var pairs []string
	if doc != nil {
		for _, d := range declarations(doc, "image") {
			name := "snippets/" + cmp.Or(d.get("name"), path.Base(d.get("source")))
			pairs = append(pairs, snapshot.HideSnippets(name), name)
		}
	}
	return strings.NewReplacer(pairs...)
}

// putBackups closes the lab if it fails.
func (c *copied) putBackups(made *lab.Lab) error {
	for _, b := range c.backups {
		if err := made.Storage().PutBackup(b.server, b.place, b.Backup); err != nil {
			made.Close()
			return fmt.Errorf("the backups cannot be simulated: %w", err)
		}
	}
	return nil
}
