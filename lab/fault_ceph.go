package lab

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/disk"
)

// cephFaults are those of Ceph and of disks.
func cephFaults(add addKind) {
	add("ceph-hang", "Ceph commands on the node hang: no monitor is reachable", "", true, hangCeph)
	add("ceph-version", "Ceph has another version: packages, repositories and daemons", "version (default: "+oldCeph+")", false, setCephVersion)
	add("ceph-remains", "packages and configuration remain from an unused Ceph installation", "", true, abandonCeph)
	add("osd-crash", "an OSD crashes and systemd restarts it", "OSD ID", false, crashOSD)
	add("osd-down", "an OSD stays down: its disk is broken", "OSD ID", false, breakOSD)
	add("ceph-flag", "a Ceph flag is set", "flag and optional host: noout=pve1 (default: noout)", false, setCephFlag)
	add("pg-stuck", "a placement group never becomes clean", "pool", false, stickPG)
	add("snaptrim", "a snapshot was deleted: the placement groups trim it", "pool", false, trimSnapshot)
	add("mon-lost", "the node's monitor loses its store", "", true, loseMon)
	add("mon-name", "the monitor's name differs from the node's", "name", true, renameMon)
	add("crush-name", "the CRUSH host name differs from the node's", "name", true, renameCrushHost)
	add("disk-busy", "a disk is in use", "disk", true, holdDisk)
	add("disk-used", "a disk is not empty", "disk and contents: ata-A1=ext4, one of "+strings.Join(disk.Contents, ", "), true, useDisk)
	add("disk-swap", "a disk is replaced", "old and new disk: ata-A1=ata-Z9", true, swapDisk)
}

func hangCeph(_ context.Context, l *Lab, h *host, _ Fault) (func() error, error) {
	return func() error { return l.ceph.SetDeaf(h.spec.Name, false) }, l.ceph.SetDeaf(h.spec.Name, true)
}

// oldCeph is too old for Proxmox VE 9.
const oldCeph = "18.2.4-pve3"

func setCephVersion(ctx context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	return nil, l.ceph.SetVersion(ctx, cmp.Or(f.Value, oldCeph))
}

func abandonCeph(ctx context.Context, l *Lab, h *host, _ Fault) (func() error, error) {
	return l.ceph.Abandon(ctx, h.spec.Name)
}

func crashOSD(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	return nil, l.ceph.KillOSD(f.Value, false)
}

func breakOSD(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	return func() error { return l.ceph.RepairOSD(l.ctx, f.Value) }, l.ceph.KillOSD(f.Value, true)
}

func setCephFlag(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	flag, who, _ := strings.Cut(f.Value, "=")
	flag = cmp.Or(flag, "noout")
	return func() error { return l.ceph.SetFlag(flag, who, false) }, l.ceph.SetFlag(flag, who, true)
}

func stickPG(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	return func() error { return l.ceph.SetStuck(f.Value, false) }, l.ceph.SetStuck(f.Value, true)
}

func trimSnapshot(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	return func() error { return l.ceph.SetTrimming(f.Value, false) }, l.ceph.SetTrimming(f.Value, true)
}

func loseMon(_ context.Context, l *Lab, h *host, _ Fault) (func() error, error) {
	return nil, l.ceph.LoseMon(h.spec.Name)
}

func renameMon(ctx context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	if f.Value == "" {
		return nil, fmt.Errorf("mon-name needs the monitor's new name")
	}
	return func() error { return l.ceph.RenameMon(l.ctx, h.spec.Name, h.spec.Name) }, l.ceph.RenameMon(ctx, h.spec.Name, f.Value)
}

func renameCrushHost(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	return func() error { return l.ceph.RenameHost(f.Value, h.spec.Name) }, l.ceph.RenameHost(h.spec.Name, f.Value)
}

// diskOf finds the disk that a value names: by its name in /dev/disk/by-id or in /dev. The rest follows an equals sign.
func diskOf(h *host, value string) (name, rest string, err error) {
	which, rest, _ := strings.Cut(value, "=")
	if h.disks == nil {
		return "", "", notANode(h.spec.Name)
	}
	path, ok := h.disks.Path(which)
	if !ok {
		return "", "", fmt.Errorf("%s has no disk %q", h.spec.Name, which)
	}
	return strings.TrimPrefix(path, "/dev/"), rest, nil
}

func holdDisk(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	name, _, err := diskOf(h, f.Value)
	if err != nil {
		return nil, err
	}
	h.disks.SetHolder(name, "somebody")
	return func() error { h.disks.SetHolder(name, ""); return nil }, nil
}

func useDisk(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	name, content, err := diskOf(h, f.Value)
	if err != nil {
		return nil, err
	}
	return func() error { h.disks.Clear(name); return nil }, h.disks.Put(name, content)
}

func swapDisk(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	name, other, err := diskOf(h, f.Value)
	if err != nil {
		return nil, err
	}
	if other == "" {
		return nil, fmt.Errorf("disk-swap needs the name of the other disk: %s=ata-OTHER", f.Value)
	}
	back, err := h.disks.Swap(name, disk.Spec{ID: other})
	if err != nil {
		return nil, err
	}
	l.ceph.DisksChanged(h.spec.Name)
	return func() error { back(); l.ceph.DisksChanged(h.spec.Name); return nil }, nil
}
