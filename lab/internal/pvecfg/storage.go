// Package pvecfg reads the files of /etc/pve that several models of the lab depend on.
package pvecfg

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// usualContent is what a type of storage holds when nothing is said. The other types hold images and containers.
var usualContent = map[string]string{
	"nfs": "images", "cifs": "images", "rbd": "images", "lvm": "images", "iscsi": "images", "nvmeof": "images",
	"zfs": "images", "iscsidirect": "images", "glusterfs": "images", "cephfs": "backup", "pbs": "backup", "esxi": "import",
}

// sharedTypes are reached by all nodes without saying so.
var sharedTypes = []string{"nfs", "cifs", "rbd", "cephfs", "iscsi", "iscsidirect", "nvmeof", "glusterfs", "pbs", "zfs", "drbd"}

// Storages reads storage.cfg and fills in what Proxmox fills in: a storage "local", and the content of a type.
func Storages(text string) []pvetool.Section {
	all := pvetool.ParseSections(text)
	for _, s := range all {
		s.Values["content"] = cmp.Or(s.Values["content"], usualContent[s.Type], "images,rootdir")
	}
	isLocal := func(s pvetool.Section) bool { return s.ID == "local" }
	local, _ := lists.Find(all, isLocal)
	if local.Type == "dir" && local.Values["path"] == "/var/lib/vz" {
		delete(local.Values, "nodes") // no restriction for local
		return all
	}
	local = pvetool.Section{Type: "dir", ID: "local", Values: map[string]string{
		"path": "/var/lib/vz", "prune-backups": "keep-all=1", "priority": "0",
		"content": "backup,images,iso,rootdir,snippets,vztmpl",
	}}
	return slices.Insert(slices.DeleteFunc(all, isLocal), 0, local)
}

// Disabled reports whether a storage is switched off.
func Disabled(s pvetool.Section) bool {
	v, given := s.Values["disable"]
	return given && v != "0"
}

// Shared reports whether all nodes see the same volumes on a storage.
func Shared(s pvetool.Section) bool {
	return slices.Contains(sharedTypes, s.Type) || s.Values["shared"] == "1"
}

// Holds reports whether a storage takes a type of content.
func Holds(s pvetool.Section, content string) bool {
	specific := map[string]string{"images": "vm-vol", "rootdir": "ct-vol"}[content]
	return slices.ContainsFunc(perl.List(s.Values["content"]), func(c string) bool { return c == content || c == specific })
}

// GenericContent has the content type that includes each volume type (pve-storage, Common.pm).
var GenericContent = map[string]string{"vm-vol": "images", "vm-state": "images", "ct-vol": "rootdir"}

// Allowed reports whether a storage may be used on a node.
func Allowed(s pvetool.Section, node string) bool {
	nodes := perl.List(s.Values["nodes"])
	return len(nodes) == 0 || slices.Contains(nodes, node)
}

// Usable is Proxmox's check of a storage on a node: its refusal, or nil.
func Usable(s pvetool.Section, node string) error {
	switch {
	case Disabled(s):
		return fmt.Errorf("storage '%s' is disabled", s.ID)
	case !Allowed(s, node):
		return fmt.Errorf("storage '%s' is not available on node '%s'", s.ID, node)
	}
	return nil
}
