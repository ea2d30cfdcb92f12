package storage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// Backup is a backup of a guest. It holds no data.
type Backup struct {
	Kind string // vm or ct
	ID   int
	Time time.Time
	// Size is in bytes. 0 is 1 GiB on a Backup Server, and the length of the file elsewhere.
	Size int64
	// Config and Firewall are the guest's files.
	Config, Firewall, Notes string
	// Namespace, Verification ("ok", "failed") and Fingerprint, of the key that encrypts it, exist on a Backup Server only.
	Namespace, Verification, Fingerprint string
	// Unfinished is one that is being written, or whose writer has died.
	Unfinished bool
	// Folder replaces "dump" for PutBackup, as content-dirs does.
	Folder string

	client string // the node that made it
}

// archiveHead begins a backup file of the lab. A Backup follows in JSON.
const archiveHead = "backup of a guest of the lab\n"

func (b Backup) file() []byte {
	text, _ := json.Marshal(b) // texts, numbers and a time
	return append([]byte(archiveHead), text...)
}

// fileName is without the ending of a compression.
func (b Backup) fileName() string {
	form := map[string]string{"vm": "vzdump-qemu-%d-%s.vma", "ct": "vzdump-lxc-%d-%s.tar"}[b.Kind]
	return fmt.Sprintf(form, b.ID, b.Time.Format(backupTime))
}

// readArchive returns nothing for a file that is no backup.
func readArchive(v *vfs.View, file string) (b Backup) {
	data, err := v.ReadFile(file)
	if text, ok := strings.CutPrefix(string(data), archiveHead); err != nil || !ok || json.Unmarshal([]byte(text), &b) != nil {
		return Backup{}
	}
	return b
}

// PutBackup adds a backup to a host. place is a datastore, an export or a share, or else the path of a directory storage.
// A VM's config without "#qmdump#map" lines gets those that vzdump would write.
func (w *World) PutBackup(host, place string, b Backup) error {
	m := w.cluster.Find(host)
	if m == nil || b.Kind != "vm" && b.Kind != "ct" {
		return fmt.Errorf("a backup needs a host of the lab and the kind vm or ct, not %q and %q", host, b.Kind)
	}
	if !strings.Contains(b.Config, "#qmdump#map:") {
		b.Config = archivedConfig(b.Kind, b.Config)
	}
	if e := w.find("pbs", host, place); e != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		b.Size = cmp.Or(b.Size, 1<<30)
		e.backups = append(e.backups, b)
		return nil
	}
	b.Time = b.Time.In(m.Now().Location())
	folder := "/" + cmp.Or(b.Folder, "dump")
	name := folder + "/" + b.fileName() + ".zst"
	if b.Unfinished {
		name = strings.TrimSuffix(name, ".zst") + ".dat"
	}
	if e := cmp.Or(w.find("nfs", host, place), w.find("cifs", host, place)); e != nil {
		return e.fs.Seed(name, 0o644, b.file())
	}
	if !strings.HasPrefix(place, "/") {
		return fmt.Errorf("%s has no datastore %q", host, place)
	}
	return cmp.Or(mkdirs(m.FS.View, place+folder), m.FS.WriteFile(place+name, b.file(), 0o644))
}

// AddBackup puts a backup without a config onto a backup server, as old as ctime says.
func (w *World) AddBackup(server, datastore, kind string, vmid int, ctime time.Time) error {
	return w.PutBackup(server, datastore, Backup{Kind: kind, ID: vmid, Time: ctime})
}

var notArchived = regexp.MustCompile(`(?m)^(lock|parent|unused\d+):.*\n`)

// archivedConfig is a guest's config as vzdump keeps it: without snapshots and pending changes, and for a VM with a line
// for each disk in the backup (qemu-server 9.2.6, VZDump/QemuServer.pm).
func archivedConfig(kind, text string) string {
	text, _, _ = strings.Cut(text, "\n[")
	if text == "" {
		return ""
	}
	text = notArchived.ReplaceAllString(strings.TrimRight(text, "\n")+"\n", "")
	if kind != "vm" {
		return text
	}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if diskKey().MatchString(key) && !strings.Contains(value, "media=cdrom") && !strings.Contains(value, "backup=0") {
			d, _ := diskOf(value) // a device has no storage
			text += fmt.Sprintf("#qmdump#map:%s:drive-%[1]s:%s:%s:\n", key, d.storage, cmp.Or(extension(d.name), "raw"))
		}
	}
	return text
}

// OpenBackup reads a backup through a node, with the key that the node has for its storage.
func (w *World) OpenBackup(ctx context.Context, node *cluster.Node, volid string) (Backup, error) {
	id, _, _ := strings.Cut(volid, ":")
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil {
		return Backup{}, err
	}
	items, err := n.itemsOf(v, s, "backup")
	if err != nil {
		return Backup{}, err
	}
	for _, i := range items {
		switch {
		case i.volid != volid:
		case s.Type == "pbs" && i.backup.unreadable(keyOf(v, id)) != nil:
			return Backup{}, i.backup.unreadable(keyOf(v, id))
		case i.backup.Config == "":
			return Backup{}, fmt.Errorf("archive '%s' contains no configuration file", volid)
		default:
			return i.backup, nil
		}
	}
	return Backup{}, fmt.Errorf("volume '%s' does not exist", volid)
}

// BackupConfig returns the config in a backup, and the ID of the guest that it was made of.
func (w *World) BackupConfig(ctx context.Context, node *cluster.Node, volid string) (config string, of int, err error) {
	b, err := w.OpenBackup(ctx, node, volid)
	return b.Config, b.ID, err
}

// Room is the free space of a storage on a node.
func (w *World) Room(ctx context.Context, node *cluster.Node, id string) (int64, error) {
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil {
		return 0, err
	}
	u, err := n.status(v, s)
	return u.total - u.used, err
}

func (n *Node) addArchivePaths() {
	n.get("/nodes/{node}/vzdump/extractconfig", map[string]pvetool.Option{"volume": {}}, func(ctx context.Context, r pvetool.Request) (any, error) {
		config, _, err := n.w.BackupConfig(ctx, n.n, r.Options.Values["volume"])
		return config, err
	})
}
