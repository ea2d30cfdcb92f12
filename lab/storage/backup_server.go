package storage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// This file follows proxmox-backup 3.2 and PBSPlugin.pm of libpve-storage-perl 9.1.7. A server has no certificate.

// hasNamespace reports whether a namespace exists. Listing a missing one fails, although its storage is active.
func (w *World) hasNamespace(e *export, name string) bool {
	atOrBelow := func(other string) bool { return strings.HasPrefix(other+"/", name+"/") }
	declared := e.Namespaces == "" || slices.ContainsFunc(strings.Fields(e.Namespaces), atOrBelow)
	return name == "" || declared || len(w.inNamespace(e, name)) > 0
}

// inNamespace lists the backups of a datastore that are in a namespace, and not below it.
func (w *World) inNamespace(e *export, namespace string) []Backup {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(e.backups), func(b Backup) bool { return b.Namespace != namespace })
}

// snapshots lists the backups of a storage on a backup server.
func (n *Node) snapshots(v *vfs.View, s pvetool.Section) (out []item, err error) {
	if _, err := n.backupServerStatus(v, s); err != nil {
		return nil, err
	}
	e := n.w.find("pbs", s.Values["server"], s.Values["datastore"])
	if !n.w.hasNamespace(e, s.Values["namespace"]) {
		return nil, errors.New("error listing snapshots - 400 Bad Request")
	}
	for _, b := range n.w.inNamespace(e, s.Values["namespace"]) {
		if b.Unfinished {
			b = Backup{Kind: b.Kind, ID: b.ID, Time: b.Time, Size: 1, Unfinished: true}
		}
		out = append(out, item{
			volid:  fmt.Sprintf("%s:backup/%s/%d/%s", s.ID, b.Kind, b.ID, b.Time.UTC().Format("2006-01-02T15:04:05Z")),
			format: "pbs-" + b.Kind, content: "backup", size: b.Size, vmid: b.ID, ctime: b.Time.Unix(), notes: b.Notes, backup: b,
		})
	}
	return out, nil
}

// describe adds a backup's verification to an answer, and its key's fingerprint under the name that the answer has for it.
func (b Backup) describe(o pvetool.Object, keyField string) pvetool.Object {
	if b.Verification != "" {
		upid := fmt.Sprintf("UPID:pbs:00000400:00000400:00000000:%08X:verify:store:root@pam:", b.Time.Unix())
		o["verification"] = pvetool.Object{"state": b.Verification, "upid": upid}
	}
	if b.Fingerprint != "" {
		o[keyField] = b.Fingerprint
	}
	return o
}

// unreadable is why a client with a key cannot open a backup; nil if it can.
func (b Backup) unreadable(key string) error {
	switch {
	case b.Unfinished:
		return errors.New("proxmox-backup-client failed: Error: unable to load blob 'index.json.blob' - No such file or directory (os error 2)")
	case b.Fingerprint == "" || strings.EqualFold(b.Fingerprint, key):
		return nil
	case key == "":
		return fmt.Errorf("proxmox-backup-client failed: Error: missing key - manifest was created with key %.23s", b.Fingerprint)
	}
	return fmt.Errorf("proxmox-backup-client failed: Error: wrong key - unable to verify signature since manifest's key %.23s "+
		"does not match provided key %.23s", b.Fingerprint, key)
}

// keyOf is the fingerprint of the key that the cluster has for a storage; "" if it has none.
func keyOf(v *vfs.View, id string) string {
	var key struct{ Data, Fingerprint string }
	if text, err := v.ReadFile("/etc/pve/priv/storage/" + id + ".enc"); err != nil || json.Unmarshal(text, &key) != nil {
		return ""
	}
	return cmp.Or(key.Fingerprint, fingerprint(key.Data))
}

func fingerprint(of string) string {
	return strings.ReplaceAll(fmt.Sprintf("% x", sha256.Sum256([]byte(of))), " ", ":")
}

// repository is [[USER@REALM[!TOKEN]@]HOST:][PORT:]STORE. An IPv6 address is in brackets.
var repository = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:([^\s:/]+@[\w.-]+(?:![\w.-]+)?)@)?([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\]):)?(?:\d{1,5}:)?(\w[\w.-]*)$`)
})

// backupClient is proxmox-backup-client, of which only the list of snapshots in JSON and small files are simulated.
func (n *Node) backupClient(ctx context.Context, p *machine.Proc) int {
	options := map[string]pvetool.Option{"repository": {}, "ns": {}, "output-format": {}, "keyfd": {}}
	o, perr := pvetool.Parse(p.Args(), options)
	if perr != nil {
		return machine.Omitted(ctx, p)
	}
	words := o.Positional
	lists := slices.Equal(words, []string{"snapshot", "list"}) && o.Values["output-format"] == "json"
	blobs := []string{"index.json", "qemu-server.conf", "pct.conf"}
	blob := len(words) == 4 && words[0] == "restore" && slices.Contains(blobs, words[2]) && words[3] == "-"
	if !lists && !blob {
		return machine.Omitted(ctx, p)
	}
	at := repository().FindStringSubmatch(o.Values["repository"])
	if at == nil {
		return pvetool.Die(p, pvetool.ExitDie, "Error: unable to parse repository url '%s'", o.Values["repository"])
	}
	server := strings.Trim(at[2], "[]")
	password, given := p.Env["PBS_PASSWORD"]
	e := n.w.find("pbs", server, at[3])
	switch {
	case !given:
		return pvetool.Die(p, pvetool.ExitDie, "Error: no password input mechanism available")
	case !n.reaches("pbs", server):
		return pvetool.Die(p, pvetool.ExitDie, "Error: error trying to connect: tcp connect error: No route to host (os error 113)")
	case e == nil:
		return pvetool.Die(p, pvetool.ExitDie, "Error: no such datastore '%s'", at[3])
	case !e.admits(cmp.Or(at[1], "root@pam"), password):
		return pvetool.Die(p, pvetool.ExitDie, "Error: permission check failed.")
	case !n.w.hasNamespace(e, o.Values["ns"]):
		return pvetool.Die(p, pvetool.ExitDie, "Error: ENOENT: No such file or directory")
	case blob:
		return printBlob(p, n.w.inNamespace(e, o.Values["ns"]), words[1], words[2], o.Values["keyfd"] == "0")
	}
	list := []pvetool.Object{}
	for _, b := range n.w.inNamespace(e, o.Values["ns"]) {
		file := pvetool.Object{"filename": map[string]string{"vm": "qemu-server.conf.blob", "ct": "pct.conf.blob"}[b.Kind]}
		one := pvetool.Object{
			"backup-type": b.Kind, "backup-id": strconv.Itoa(b.ID), "backup-time": b.Time.Unix(), "protected": false,
			"files": []pvetool.Object{file},
		}
		if !b.Unfinished { // the rest comes from the manifest, which is written last
			file["crypt-mode"] = map[bool]string{true: "none", false: "encrypt"}[b.Fingerprint == ""]
			b.describe(one, "fingerprint")["size"] = b.Size
		}
		list = append(list, one)
	}
	if json.NewEncoder(p.Stdout).Encode(list) != nil {
		return pvetool.ExitDie
	}
	return 0
}
