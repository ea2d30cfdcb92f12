package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	storages "github.com/pxrun/pxrun/lab/storage"
)

// Restores follow qemu-server 9.2.6 (API2/Qemu.pm, QemuServer.pm) and pve-container 6.1.10 (API2/LXC.pm, LXC/Create.pm).
// force and unique are not modelled.

// backups is the part of the model of storages that reads backups.
type backups interface {
	OpenBackup(ctx context.Context, node *cluster.Node, volume string) (storages.Backup, error)
	Room(ctx context.Context, node *cluster.Node, storage string) (int64, error)
}

// archive is the backup that a call of create restores; "" if it makes a new guest.
func (c *call) archive() string {
	if c.k == ct && c.o.Is("restore") {
		return c.args[0]
	}
	return c.o.Values["archive"]
}

func restore(ctx context.Context, c *call) int {
	given, err := c.givenOptions()
	if err = cmp.Or(err, c.checkRestore(given)); err != nil {
		return c.fail(err)
	}
	failure := fmt.Sprintf("unable to restore %s %d", c.k.noun, c.id)
	if err := c.reserve(ctx, c.id, "create"); err != nil {
		return c.fail(fmt.Errorf("%s - %w", failure, err))
	}
	return c.task(ctx, c.k.task+"restore", func(ctx context.Context, say func(string)) error {
		e := c.editing(c.k, c.id, ParseConfig(""), say)
		err := c.unpack(ctx, e, given)
		switch {
		case err == nil || killed(ctx, err):
			return err
		case c.k == ct:
			return fmt.Errorf("%s - %w", failure, e.orDiscard(ctx, err))
		}
		e.actor = e.outliving()
		e.undo(context.WithoutCancel(ctx))
		say(fmt.Sprintf("error before or during data restore, some or all disks were not completely restored. VM %d state is NOT cleaned up.", c.id))
		return errors.Join(err, e.change(context.WithoutCancel(ctx), vm, c.id, func(conf *Config) error {
			delete(conf.Values, "lock")
			return nil
		}))
	})
}

// checkRestore refuses what is wrong with the given drives, and a container's storage, before any work begins.
func (c *call) checkRestore(given map[string]string) error {
	switch drives := c.k.drivesOf(given); {
	case c.k == vm && len(drives) > 0:
		return invalid(drives[0].key, "option conflicts with option 'archive'")
	case c.k == vm || given["rootfs"] != "":
		return c.checkDrives(given)
	case len(drives) > 0:
		return errors.New("mount points configured, but 'rootfs' not set - aborting")
	}
	_, err := c.diskStorage(ct, c.storageFor(""))
	return err
}

// unpacking is one restore.
type unpacking struct {
	*call
	e        *editor
	source   backups
	backup   storages.Backup
	onServer bool    // of a Backup Server, not a file
	filled   []drive // the new volumes that get data
}

func (c *call) unpack(ctx context.Context, e *editor, given map[string]string) error {
	unlock, err := c.lockFile(ctx, c.k, c.id)
	if err != nil {
		return err
	}
	defer unlock()
	source, ok := c.w.images.(backups)
	if !ok {
		return fmt.Errorf("volume '%s' does not exist", c.archive())
	}
	u := &unpacking{call: c, e: e, source: source, onServer: !strings.Contains(c.archive(), "/vzdump-")}
	if u.backup, err = source.OpenBackup(ctx, c.node, c.archive()); err != nil {
		return err
	}
	if u.backup.Kind != c.k.sid {
		return fmt.Errorf("got unexpected backup format in '%s'", c.archive())
	}
	e.say(fmt.Sprintf("restoring '%s' now..", c.archive()))
	conf := ParseConfig(u.backup.Config)
	conf.Description = slices.DeleteFunc(conf.Description, func(line string) bool { return strings.HasPrefix(line, "qmdump#") })
	if c.k == vm {
		stub := map[bool]string{true: "memory: 128\nlock: create", false: "memory: 128\n"}[u.onServer]
		if err := cmp.Or(u.firewall(), c.storeText(vm, c.id, stub)); err != nil {
			return err
		}
	}
	if err := u.volumes(ctx, conf, given); err != nil {
		return err
	}
	if err := u.write(ctx); err != nil {
		return err
	}
	if err := c.node.Phase(ctx, "guest:restore", 0); err != nil {
		return err
	}
	if old := conf.Values["vmgenid"]; old != "" && old != "0" {
		conf.Values["vmgenid"] = c.newUUID()
	}
	if note, ok := given["description"]; ok {
		conf.Description = commentLines(note)
		delete(given, "description")
	}
	maps.Copy(conf.Values, given)
	c.adopt(ctx, conf)
	c.w.mu.Lock()
	if system, ok := c.w.systems[u.backup.ID]; ok {
		c.w.systems[c.id] = system
	}
	c.w.blank[c.id] = c.w.blank[u.backup.ID]
	c.w.mu.Unlock()
	return cmp.Or(u.firewall(), c.store(c.k, c.id, conf))
}

// firewall puts the guest's rules back. A VM has them before its data, and keeps them if the restore fails.
func (u *unpacking) firewall() error {
	if u.backup.Firewall == "" {
		return nil
	}
	return cmp.Or(u.view.MkdirAll("/etc/pve/firewall", 0o755), u.view.WriteFile(firewallPath(u.id), []byte(u.backup.Firewall), 0o640))
}

// volumes allocates the guest's volumes. A container with a given rootfs has the given mount points, and none of the backup's.
func (u *unpacking) volumes(ctx context.Context, conf *Config, given map[string]string) error {
	if given["rootfs"] != "" {
		maps.DeleteFunc(conf.Values, func(key, _ string) bool { return mountKey.MatchString(key) })
	}
	for _, d := range u.k.drivesOf(conf.Values) {
		if err := u.volume(ctx, conf, d); err != nil {
			return err
		}
	}
	u.e.conf.Values["template"] = conf.Values["template"] // for the names of the volumes
	for _, d := range u.k.drivesOf(given) {
		value, err := u.e.attach(ctx, u.call, d)
		if err != nil {
			return err
		}
		given[d.key] = value
		if newDisk.MatchString(d.file) {
			u.filled = append(u.filled, u.k.drivesOf(map[string]string{d.key: value})...)
		}
	}
	return nil
}

// volume gives a drive a new volume. One that the backup does not contain still names the original's, or becomes a comment.
func (u *unpacking) volume(ctx context.Context, conf *Config, d drive) error {
	sid, name, isVolume := d.volume()
	switch {
	case u.k == vm && d.opts["backup"] == "0":
		conf.Description = append(conf.Description, commentLines(d.key+": "+conf.Values[d.key])...)
		delete(conf.Values, d.key)
		return nil
	case u.k == vm && !d.cloud && !strings.Contains(u.backup.Config, "#qmdump#map:"+d.key+":"), u.k == ct && !isVolume:
		return nil
	case u.k == ct && d.opts["size"] == "":
		return fmt.Errorf("unable to detect disk size - please specify %s (size)", d.key)
	}
	s, err := u.diskStorage(u.k, cmp.Or(u.o.Values["storage"], map[*kind]string{vm: sid}[u.k], "local"))
	if err != nil {
		return err
	}
	delete(d.opts, "format")
	if d.cloud {
		d.file, err = u.e.cloudDrive(ctx, s, d)
	} else {
		format := map[bool]string{true: formatOf(name), false: "raw"}[s.files() && u.k == vm]
		d.file, err = u.e.allocate(ctx, s, format, d.size(), s.naming(conf))
		u.filled = append(u.filled, d)
	}
	conf.Values[d.key] = d.with(d.file)
	return err
}

// write lets the time of the data pass. Only VMs tell their progress: for each disk from a server, for all from a file.
// Only files obey bwlimit.
func (u *unpacking) write(ctx context.Context) error {
	speed, total, done := u.w.opt.DiskSpeed, int64(1), int64(0)
	if limit := int64(u.o.Int("bwlimit")) << 10; limit > 0 && !u.onServer {
		speed = min(speed, limit)
	}
	for _, d := range u.filled {
		total += d.size()
	}
	const steps = 4
	data := map[string]float64{} // by storage
	for _, d := range u.filled {
		sid, _, _ := d.volume()
		// The size of a VM on a server includes what is empty, so it says nothing of the data.
		data[sid] += float64(u.backup.Size) * float64(d.size()) / float64(total)
		if room, err := u.source.Room(ctx, u.node, sid); err == nil && data[sid] > float64(room) && (u.k == ct || !u.onServer) {
			return fmt.Errorf("write to '%s' failed - No space left on device", d.file)
		}
		if u.onServer && u.backup.Verification == "failed" {
			return fmt.Errorf("restore failed: unable to load chunk of drive-%s - blob has wrong CRC checksum", d.key)
		}
		over, began := u.writingTo(u.storages()[sid]), u.m.Now()
		for step := int64(1); step <= steps; step++ {
			if err := u.m.Sleep(ctx, time.Duration(float64(d.size())/float64(speed*steps)*float64(time.Second))); err != nil {
				over()
				return err
			}
			read, took := d.size()*step/steps, int(u.m.Now().Sub(began).Seconds())
			if u.k == vm && u.onServer {
				u.e.say(fmt.Sprintf("progress %d%% (read %d bytes, zeroes = 0%% (0 bytes), duration %d sec)", 100*step/steps, read, took))
			} else if u.k == vm {
				u.e.say(fmt.Sprintf("progress %d%% (read %d bytes, duration %d sec)", 100*(done+read+1)/total, done+read, took))
			}
		}
		over()
		done += d.size()
	}
	return nil
}

// adopt is the rescan after the restore of a VM: other volumes with its ID become its unused disks.
func (c *call) adopt(ctx context.Context, conf *Config) {
	e, all := c.editing(c.k, c.id, conf, nil), c.storages()
	for _, sid := range slices.Sorted(maps.Keys(all)) {
		if c.k != vm || !all[sid].on(c.name) || !all[sid].holds(vm.diskType) {
			continue
		}
		existing, _ := c.w.images.Images(ctx, c.node, sid, c.id) // a failed rescan is only a warning
		for _, volume := range slices.Sorted(maps.Keys(existing)) {
			used := slices.ContainsFunc(vm.drivesOf(conf.Values), func(d drive) bool { return d.file == volume })
			if !used && e.owns(drive{file: volume}) {
				conf.Values[conf.freeKey("unused")] = volume
			}
		}
	}
}
