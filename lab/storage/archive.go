package storage

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// archiveHead begins a backup file of the lab. The guest's config follows; there is no data.
const archiveHead = "backup of a guest of the lab\n"

var notArchived = regexp.MustCompile(`(?m)^(lock|parent|unused\d+):.*\n`)

// archivedConfig is a guest's config as vzdump keeps it: without snapshots and pending changes, and for a VM with a line
// for each disk in the backup (qemu-server 9.2.6, VZDump/QemuServer.pm).
func archivedConfig(v *vfs.View, g guestConfig) string {
	folder := strings.Replace(g.kind, "qemu", "qemu-server", 1)
	data, _ := v.ReadFile(fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", g.node, folder, g.id)) // it was read a moment ago
	text, _, _ := strings.Cut(string(data), "\n[")
	text = notArchived.ReplaceAllString(text, "")
	if g.kind != "qemu" {
		return text
	}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if diskKey.MatchString(key) && !strings.Contains(value, "media=cdrom") && !strings.Contains(value, "backup=0") {
			d, _ := parseDisk(key, value) // a device has no storage
			text += fmt.Sprintf("#qmdump#map:%s:drive-%[1]s:%s:raw:\n", key, d.storage)
		}
	}
	return text
}

// BackupConfig returns the config in a backup, and the ID of the guest that it was made of.
func (w *World) BackupConfig(ctx context.Context, node *cluster.Node, volid string) (config string, of int, err error) {
	id, name, _ := strings.Cut(volid, ":")
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil {
		return "", 0, err
	}
	items, err := n.itemsOf(v, s, "backup")
	if err != nil {
		return "", 0, err
	}
	for _, i := range items {
		if i.volid != volid {
			continue
		}
		if file, err := volumePath(s, name); err == nil {
			data, _ := v.ReadFile(file) // what cannot be read is no archive
			if text, ok := strings.CutPrefix(string(data), archiveHead); ok {
				i.config = text
			}
		}
		if i.config == "" {
			return "", 0, fmt.Errorf("archive '%s' contains no configuration file", volid)
		}
		return i.config, i.vmid, nil
	}
	return "", 0, fmt.Errorf("volume '%s' does not exist", volid)
}

func (n *Node) addArchivePaths() {
	n.get("/nodes/{node}/vzdump/extractconfig", map[string]pvetool.Option{"volume": {}}, func(ctx context.Context, r pvetool.Request) (any, error) {
		config, _, err := n.w.BackupConfig(ctx, n.n, r.Options.Values["volume"])
		return config, err
	})
}
