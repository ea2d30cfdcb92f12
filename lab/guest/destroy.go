package guest

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const userFile = "/etc/pve/user.cfg"

// destroy is qm destroy and pct destroy.
func destroy(ctx context.Context, c *call) int {
	if _, err := c.destroyable(); err != nil {
		return c.fail(err)
	}
	return c.task(ctx, c.k.task+"destroy", func(ctx context.Context, say func(string)) error {
		unlock, err := c.lockFile(ctx, c.k, c.id)
		if err != nil {
			return err
		}
		defer unlock()
		conf, err := c.destroyable()
		if err != nil {
			return err
		}
		if err := locked(c.k, conf); err != nil && !c.o.Is("skiplock") {
			return err
		}
		if err := cmp.Or(c.linkedClones(conf), c.halt(ctx, c.k, c.id, 0, true)); err != nil {
			return err
		}
		c.editing(c.k, c.id, conf, say).freeAll(ctx, c.o.Is("destroy-unreferenced-disks"))
		if err := cmp.Or(c.recordID(ctx, c.id), c.forgetGuest(ctx, say)); err != nil {
			return err
		}
		return c.view.Remove(configPath(c.k, c.name, c.id))
	})
}

func (c *call) destroyable() (*Config, error) {
	conf, err := c.load(c.k, c.id)
	switch {
	case err != nil:
		return nil, err
	case conf.is("protection"):
		return nil, fmt.Errorf("can't remove %s %d - protection mode enabled", c.k.noun, c.id)
	case c.k == ct && locked(ct, conf) != nil:
		return nil, locked(ct, conf)
	case !c.o.Is("purge") && c.fileMatches("/etc/pve/ha/resources.cfg", c.resourcePattern()):
		return nil, fmt.Errorf("unable to remove %s %d - used in HA resources and purge parameter not set.", c.k.noun, c.id) // Proxmox's words
	case !c.o.Is("purge") && c.fileMatches("/etc/pve/replication.cfg", c.replicationPattern()):
		return nil, fmt.Errorf("There is a replication job for guest '%d' - Please remove that first.", c.id) // Proxmox's words
	case c.runs(c.id) && c.k == vm:
		return nil, &statusError{fmt.Sprintf("VM %d is running - destroy failed", c.id), 25}
	case c.runs(c.id) && !c.o.Is("force"):
		return nil, fmt.Errorf("unable to destroy CT %d - container is running", c.id)
	}
	return conf, nil
}

func (c *call) resourcePattern() *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`(?m)^%s: *%d$`, c.k.sid, c.id))
}

func (c *call) replicationPattern() *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`(?m)^local: *%d-\d+\n(\s.*\n|\n)*`, c.id))
}

func (a *actor) fileMatches(file string, pattern *regexp.Regexp) bool {
	data, _ := a.view.ReadFile(file) // a missing file is empty
	return pattern.Match(data)
}

// freeAll destroys the guest's volumes. What cannot be destroyed is only a warning.
func (e *editor) freeAll(ctx context.Context, unreferenced bool) {
	drives := e.conf.allDrives(e.k)
	for sid, s := range e.storages() {
		if unreferenced && s.on(e.name) && s.holds(e.k.diskType) {
			existing, _ := e.w.images.Images(ctx, e.node, sid, e.id)
			for volume := range existing {
				drives = append(drives, drive{file: volume})
			}
		}
	}
	for _, d := range drives {
		if e.owns(d) {
			e.made = append(e.made, d.file)
		}
	}
	e.undo(ctx)
}

// forgetGuest takes the guest out of pools and permissions, and with purge out of jobs and HA.
func (c *call) forgetGuest(ctx context.Context, say func(string)) error {
	id := strconv.Itoa(c.id)
	without := func(list string) string {
		return strings.Join(slices.DeleteFunc(perl.List(list), func(other string) bool { return other == id }), ",")
	}
	c.w.mu.Lock()
	delete(c.w.systems, c.id)
	delete(c.w.blank, c.id)
	c.w.mu.Unlock()
	_ = c.view.Remove(firewallPath(c.id)) // most guests have none
	c.w.pools.Lock()
	err := c.rewrite(userFile, regexp.MustCompile(`(?m)^(?:acl:\d:/vms/`+id+`:.*\n|(pool:[^:]*:[^:]*:)([^:]*))`), func(m []string) string {
		return m[1] + without(m[2])
	})
	c.w.pools.Unlock()
	if err != nil || !c.o.Is("purge") {
		return err
	}
	say(fmt.Sprintf("purging %s %d from related configurations..", c.k.noun, c.id))
	err = cmp.Or(
		c.rewrite("/etc/pve/replication.cfg", c.replicationPattern(), func([]string) string { return "" }),
		c.rewrite("/etc/pve/jobs.cfg", backupSelection, func(m []string) string {
			if left := without(m[3]); left != "" {
				return m[1] + m[2] + left + "\n" + m[4]
			}
			if strings.Contains(m[2], "vmid") {
				return "" // the job's last guest
			}
			return m[1] + m[4]
		}))
	if err == nil && c.fileMatches("/etc/pve/ha/resources.cfg", c.resourcePattern()) {
		if _, code := pvetool.Output(ctx, c.p, "ha-manager", "remove", c.sid()); code != 0 {
			return fmt.Errorf("unable to remove %s from HA", c.sid())
		}
		say(fmt.Sprintf("NOTE: removed %s %d from HA resource configuration.", c.k.noun, c.id))
	}
	return err
}

var backupSelection = regexp.MustCompile(`(?m)^(vzdump:.*\n(?:\t.*\n)*?)(\t(?:vmid|exclude) )(.*)\n((?:\t.*\n)*\n?)`)

// rewrite replaces the matches in a file, if it exists.
func (a *actor) rewrite(file string, pattern *regexp.Regexp, replace func(match []string) string) error {
	data, _ := a.view.ReadFile(file) // a missing file is empty
	changed := pattern.ReplaceAllStringFunc(string(data), func(match string) string { return replace(pattern.FindStringSubmatch(match)) })
	if changed == string(data) {
		return nil
	}
	return a.view.WriteFile(file, []byte(changed), 0o640)
}

// linkedClones refuses to destroy a template on whose volumes other guests are based.
func (c *call) linkedClones(conf *Config) error {
	if !conf.is("template") {
		return nil
	}
	for _, node := range c.node.Members() {
		for _, id := range c.ids(c.k, node) {
			other, _ := c.view.ReadFile(configPath(c.k, node, id)) // it may have gone meanwhile
			for _, d := range c.k.disksOf(conf.Values) {
				if strings.Contains(string(other), d.file+"/") {
					return fmt.Errorf("base volume '%s' is still in use by linked cloned", d.file)
				}
			}
		}
	}
	return nil
}
