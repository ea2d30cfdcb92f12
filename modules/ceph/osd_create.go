package ceph

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// osdTimeout bounds the creation of one OSD: wiping and formatting takes up to a minute, on a slow disk some more.
const osdTimeout = 15 * time.Minute

// create plans one OSD, after everything that pveceph would stumble over.
func (w *world) create(d disk, m ceph.Match, gate string, upWait time.Duration, n *networks, data map[string]string) (module.Change, bool) {
	before := len(w.refusals)
	w.installed(d.host, gate)
	w.linked(d.host, gate)
	w.writable(d.host, gate)
	w.reaches(d.host, gate, "public network", w.public(n))
	w.reaches(d.host, gate, "cluster network", w.private(n))
	after := map[string]any{"disk": m.Disk.Describe(), "device": d.Device}
	partitions := m.Disk.IsPartition()
	sides := w.sides(d, m.Disk)
	for _, part := range sides {
		if part.device == "" {
			continue
		}
		on, ok := w.part(d, part.word, part.device, gate)
		if ok && data[d.host+on.Path] != "" {
			w.refuse(d.host, gate, fmt.Sprintf("%s is specified both as the OSD's %s device and as an OSD disk", part.device, part.word),
				"a disk that is used only for DB and WAL volumes", "ls -l "+byID, "specify another disk")
			continue
		}
		if ok {
			partitions = partitions || on.IsPartition()
			w.promise(d.host, gate, on, part)
			after[part.word] = fmt.Sprintf("%s (%s)", part.device, on.Describe())
		}
	}
	if len(w.refusals) > before {
		return module.Change{}, false
	}
	if d.Class != "" {
		after["class"] = d.Class
	}
	if d.Encrypted {
		after["encrypted"] = true
	}
	c := module.Change{
		ID: d.host + "/" + kindOSD + "/" + path.Base(d.Device), Host: d.host, Action: module.Create, Group: kindOSD,
		AboutHost: true,
		Summary:   fmt.Sprintf("create an OSD from %s on %s", path.Base(d.Device), d.host), After: after,
		Intent: forecast.Several{makes{kind: kindOSD}, forecast.Disks{Names: []string{d.Device}}, sides, classOf(d, m), weight(m.Disk.Size) / (1 << 40)},
	}
	c.Impact.Disks = []string{"OSD: " + path.Base(d.Device)}
	for _, device := range []string{d.DBDevice, d.WALDevice} {
		if device != "" {
			c.Impact.Disks = append(c.Impact.Disks, "DB or WAL: "+path.Base(device))
		}
	}
	wipe := m.Found != ceph.Free
	if wipe {
		c.Summary = fmt.Sprintf("WIPE %s on %s and create an OSD on it", path.Base(d.Device), d.host)
		c.Risk = module.RiskDestructive
		c.Before = map[string]any{"destroyed": strings.Join(contents(m), "; ")}
	}
	planned := making{disk: d, serial: m.Disk.Serial, size: m.Disk.Size, wipe: wipe, wait: upWait}
	if partitions || len(w.local[d.host].OSDsOn(m.Disk)) > 0 {
		planned.node, planned.partUUID = w.states[d.host].Hostname, m.Disk.PartUUID
	}
	c.Apply = func(ctx context.Context, t module.Target) error { return planned.make(ctx, t) }
	return c, true
}

// classOf is the class of a new OSD. Ceph detects only whether a disk rotates, so an NVMe disk gets ssd.
func classOf(d disk, m ceph.Match) deviceClass {
	switch {
	case d.Class != "":
		return deviceClass(d.Class)
	case bool(m.Disk.Spins):
		return "hdd"
	}
	return "ssd"
}

// contents is what is going to be destroyed.
func contents(m ceph.Match) []string {
	what := m.Disk.Carries()
	if len(what) == 0 && m.Saw != "" {
		what = []string{m.Saw}
	}
	return what
}

// part checks a device for a database or log.
func (w *world) part(d disk, word, device, gate string) (*ceph.Disk, bool) {
	if err := blockdev.CheckByID(device); err != nil {
		w.refuse(d.host, gate, err.Error(), "a path in "+byID, "ls -l "+byID, w.suggest(d.host, device))
		return nil, false
	}
	on, why := ceph.MatchPart(w.local[d.host], device)
	if why != "" {
		w.refuse(d.host, gate, fmt.Sprintf("%s, for the OSD's %s: %s", device, word, why), "an empty disk, or a disk with the DB or WAL volumes of other OSDs",
			"lsblk -f; ls -l "+byID, "specify another disk, or an empty partition; DB and WAL devices are never wiped")
		return nil, false
	}
	if own, ok := w.local[d.host].Device(d.Device); ok && own.Path == on.Path {
		w.refuse(d.host, gate, fmt.Sprintf("%s and %s are the same disk, %s", d.Device, device, on.Path), "two different disks",
			"ls -l "+byID, "omit the "+word+" device. Ceph then stores that data on the OSD's own disk")
		return nil, false
	}
	return on, w.unused(d.host, gate, on)
}

// making is an OSD that was planned, with what was seen of its disk.
type making struct {
	disk
	serial string
	size   int64
	wipe   bool
	wait   time.Duration
	// If it needs prepareScript: the name of the node, and the PARTUUID of the device for its data.
	node, partUUID string
}

// createScript makes an OSD of the disk that was planned and of no other: between plan and act a disk can have been pulled,
// and its name given to the next one. Parameters: the disk, its serial number and size, whether it is wiped, the disks for
// database and log, then options of pveceph.
const createScript = `# make an OSD of the disk that was planned
cd / || exit 1
dev=$(readlink -f "$1"); serial=$2; size=$3; wipe=$4; db=$5; wal=$6; shift 6
` + blockdev.Same + `if [ -n "$db" ]; then set -- "$@" --db_dev "$(readlink -f "$db")"; fi
if [ -n "$wal" ]; then set -- "$@" --wal_dev "$(readlink -f "$wal")"; fi
if [ "$wipe" = yes ]; then
	ceph-volume lvm zap --destroy "$dev" || exit 71
	# the kernel may still know partitions that are no more
	blockdev --rereadpt "$dev" 2>/dev/null
	udevadm settle --timeout=30 2>/dev/null
fi
exec pveceph osd create "$dev" "$@"`

// options are those of pveceph osd create. The device stands before them.
func (m making) options() []string {
	var out []string
	size := func(option string, gib float64, device string) {
		if device != "" && gib > 0 {
			out = append(out, option, strconv.FormatFloat(gib, 'g', -1, 64))
		}
	}
	size("--db_dev_size", m.DBSize, m.DBDevice)
	size("--wal_dev_size", m.WALSize, m.WALDevice)
	if m.Class != "" {
		out = append(out, "--crush-device-class", m.Class)
	}
	if m.Encrypted {
		out = append(out, "--encrypted", "1")
	}
	return out
}

// make looks at the disk once more, makes the OSD, and waits until the cluster has it up.
func (m making) make(ctx context.Context, t module.Target) error {
	found, err := m.match(ctx, t)
	if err != nil {
		return err
	}
	gate := fmt.Sprintf("create an OSD on %s", m.Device)
	switch {
	case found.Found == ceph.HasOSD:
		return m.await(ctx, t) // somebody else has made it, or an earlier run of this program
	case found.Found == ceph.Free:
	case !m.wipe || !mayWipe(found, m.Wipe):
		return &module.Refusal{Host: m.host, Gate: gate, Saw: found.Saw, Want: "a disk that has not changed since the plan", Look: found.Look, Fix: "plan again"}
	}
	wipe := "no"
	if m.wipe && found.Found != ceph.Free {
		wipe = "yes"
	}
	argv := append([]string{m.Device, m.serial, strconv.FormatInt(m.size, 10), wipe, m.DBDevice, m.WALDevice}, m.options()...)
	script := createScript
	if m.node != "" {
		script, argv = prepareScript+script, append([]string{m.node, m.partUUID}, argv...)
	}
	failed := work(ctx, t, m.host, module.Job{
		Name: "ceph-osd-" + path.Base(m.Device), Timeout: osdTimeout,
		Command: transport.Command{Script: script, Argv: argv, Mutates: true},
	})
	if failed == nil {
		return m.await(ctx, t)
	}
	// It may have been made all the same: a command that is lost on the way is no reason to think that it failed.
	if found, err = m.match(ctx, t); err == nil && found.Found == ceph.HasOSD {
		return m.await(ctx, t)
	}
	text := fmt.Sprintf("%s: pveceph osd create %s: %s", m.host, m.Device, said(failed))
	if err == nil {
		text += leftovers(found)
	}
	return errors.New(text)
}

// leftovers tells what a creation that failed has left on the disk.
func leftovers(m ceph.Match) string {
	switch {
	case m.Found == ceph.Free || m.Disk == nil:
		return "\n  the disk is still empty; check ceph osd tree for an OSD without a host"
	case m.Disk.IsPartition(): // ceph-volume would delete the partition itself
		return "\n  current state of the partition: " + m.Saw + "; the next plan shows how to clean up"
	case m.Found == ceph.Cut:
		return fmt.Sprintf("\n  %s; clean up with: ceph osd purge %d --yes-i-really-mean-it; ceph-volume lvm zap --destroy %s", m.Saw, m.OSD, m.Disk.Path)
	}
	return fmt.Sprintf("\n  the disk now contains: %s; clean up with: ceph-volume lvm zap --destroy %s; check ceph osd tree for an OSD without a host",
		strings.Join(contents(m), "; "), m.Disk.Path)
}

// match compares the disk with the present.
func (m making) match(ctx context.Context, t module.Target) (ceph.Match, error) {
	n, err := readNode(ctx, t, m.host)
	if err != nil {
		return ceph.Match{}, err
	}
	c, err := m.cluster(ctx, t)
	if err != nil {
		return ceph.Match{}, err
	}
	return ceph.MatchDisk(n, c.Map, c.Conf.FSID, m.Device), nil
}

// cluster asks the node itself, or, where Ceph was not used before, one that has a monitor.
func (m making) cluster(ctx context.Context, t module.Target) (*ceph.Cluster, error) {
	var errs []error
	for _, host := range append([]string{m.host}, t.Cluster().Nodes...) {
		c, err := readCluster(ctx, t, host)
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("no monitor responds: %w", errs[0])
}

func (m making) await(ctx context.Context, t module.Target) error {
	return t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("the OSD on %s of %s is up", path.Base(m.Device), m.host), Timeout: m.wait,
		Check: func(ctx context.Context) error {
			n, err := readNode(ctx, t, m.host)
			if err != nil {
				return err
			}
			c, err := m.cluster(ctx, t)
			if err != nil {
				return err
			}
			found := ceph.MatchDisk(n, c.Map, c.Conf.FSID, m.Device)
			if found.Found == ceph.Free {
				return errors.New("pveceph succeeded, but the disk is empty (check: ceph-volume lvm list)")
			}
			if found.Found != ceph.HasOSD && found.Found != ceph.Cut {
				return errors.New(found.Saw)
			}
			o, _ := c.Map.OSD(found.OSD)
			if !o.Up {
				return fmt.Errorf("osd.%d is down (check: journalctl -u ceph-osd@%d -n 50)", found.OSD, found.OSD)
			}
			return nil
		},
	})
}
