package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
)

// Restores follow qemu-server 9.2.6 (API2/Qemu.pm, QemuServer.pm) and pve-container 6.1.10 (API2/LXC.pm, LXC/Create.pm).
// force, unique and the firewall's file are not modelled.

// backups is the part of the model of storages that reads backups.
type backups interface {
	BackupConfig(ctx context.Context, node *cluster.Node, volume string) (config string, of int, err error)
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
	if err != nil {
		return c.fail(err)
	}
	failure := fmt.Sprintf("unable to restore %s %d", c.k.noun, c.id)
	if err := c.reserve(ctx, c.id, "create"); err != nil {
		return c.fail(fmt.Errorf("%s - %w", failure, err))
	}
	return c.task(ctx, c.k.task+"restore", func(ctx context.Context, say func(string)) error {
		e := c.editing(c.k, c.id, newConfig(), say)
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
	text, of, err := source.BackupConfig(ctx, c.node, c.archive())
	if err != nil {
		return err
	}
	e.say(fmt.Sprintf("restoring '%s' now..", c.archive()))
	if c.k == vm {
		if err := c.store(vm, c.id, ParseConfig("memory: 128")); err != nil {
			return err
		}
	}
	conf := ParseConfig(text)
	conf.Description = slices.DeleteFunc(conf.Description, func(line string) bool { return strings.HasPrefix(line, "qmdump#") })
	for _, d := range c.k.drivesOf(conf.Values) {
		if err := c.unpackDrive(ctx, e, conf, d, strings.Contains(text, "#qmdump#map:"+d.key+":")); err != nil {
			return err
		}
	}
	if err := c.node.Phase(ctx, "guest:restore", 0); err != nil {
		return err
	}
	if note, ok := given["description"]; ok {
		conf.Description = commentLines(note)
		delete(given, "description")
	}
	maps.Copy(conf.Values, given)
	c.adopt(ctx, conf)
	c.w.mu.Lock()
	if system, ok := c.w.systems[of]; ok {
		c.w.systems[c.id] = system
	}
	c.w.blank[c.id] = c.w.blank[of]
	c.w.mu.Unlock()
	return c.store(c.k, c.id, conf)
}

// unpackDrive gives a drive a new volume. One that the backup does not contain still names the original's.
func (c *call) unpackDrive(ctx context.Context, e *editor, conf *Config, d drive, archived bool) error {
	sid, _, isVolume := d.volume()
	switch {
	case c.k == vm && d.opts["backup"] == "0":
		delete(conf.Values, d.key)
		return nil
	case c.k == vm && !archived && !d.cloud, c.k == ct && !isVolume:
		return nil
	case c.k == ct:
		sid = ""
	}
	s, err := c.diskStorage(c.k, cmp.Or(c.o.Values["storage"], sid, "local"))
	if err != nil {
		return err
	}
	var volume string
	if d.cloud {
		volume, err = e.cloudDrive(ctx, s, d)
	} else if volume, err = e.allocate(ctx, s, "raw", d.size(), func(free string) string { return free }); err == nil {
		err = c.fill(ctx, s, d, func(string) {})
	}
	conf.Values[d.key] = d.with(volume)
	return err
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
