package siteimport

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Local is the Proxmox VE node that pxrun runs on. It reaches the members of its cluster, itself included, as
// Proxmox VE does: with root's key, and with the host keys in /etc/pve.
type Local struct {
	Name         string
	IdentityFile string
	root         string
}

// FindLocal looks for a node in the file system at root. It returns nil on any other machine.
func FindLocal(root string) (*Local, error) {
	target, err := os.Readlink(filepath.Join(root, "etc/pve/local"))
	if err == nil {
		return &Local{Name: filepath.Base(target), IdentityFile: filepath.Join(root, "root/.ssh/id_rsa"), root: root}, nil
	}
	if _, missing := os.Stat(filepath.Join(root, "usr/bin/pveversion")); errors.Is(missing, fs.ErrNotExist) {
		return nil, nil
	}
	return nil, fmt.Errorf("this is a Proxmox VE node, but /etc/pve cannot be read: %w (check: systemctl status pve-cluster)", err)
}

// KnownHosts is the file with a member's host key. It is "" for a member older than Proxmox VE 8.2, whose key is in
// OpenSSH's own files.
func (l *Local) KnownHosts(node string) string {
	file := filepath.Join(l.root, "etc/pve/nodes", node, "ssh_known_hosts")
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}
