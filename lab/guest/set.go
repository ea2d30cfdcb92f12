package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

var invalid = pvetool.Invalid

// update is one call that changes a config. Changes first become pending; then those that can take effect do.
type update struct {
	*call
	values         map[string]string
	remove, revert []string
}

// set is qm set, pct set and PUT of a config.
func set(ctx context.Context, c *call) int {
	u, err := c.update()
	if err == nil {
		err = u.run(ctx, func(line string) { c.p.Printf("%s\n", line) })
	}
	if err != nil {
		return c.fail(err)
	}
	return 0
}

// setInTask is POST of a VM's config.
func setInTask(ctx context.Context, c *call) int {
	u, err := c.update()
	if err != nil {
		return c.fail(err)
	}
	return c.task(ctx, "qmconfig", u.run)
}

// unlink is qm unlink.
func unlink(ctx context.Context, c *call) int {
	c.o.Values["delete"] = c.o.Values["idlist"]
	delete(c.o.Values, "idlist")
	return set(ctx, c)
}

// update checks a call before any lock is taken.
func (c *call) update() (*update, error) {
	values, err := c.givenOptions()
	if err != nil {
		return nil, err
	}
	u := &update{call: c, values: values, remove: perl.List(c.o.Values["delete"]), revert: perl.List(c.o.Values["revert"])}
	if len(values)+len(u.remove)+len(u.revert) == 0 {
		return nil, errors.New("no options specified")
	}
	for name, keys := range map[string][]string{"delete": u.remove, "revert": u.revert} {
		for _, key := range keys {
			if _, known := c.k.schema()[key]; !known {
				return nil, invalid(name, "unknown option '"+key+"'")
			}
			if _, both := values[key]; both {
				return nil, invalid("delete", fmt.Sprintf("you can't use '-%s' and -%s %[1]s' at the same time", key, name))
			}
		}
	}
	conf, err := c.load(c.k, c.id)
	if err != nil {
		return nil, err
	}
	return u, cmp.Or(c.checkDrives(values), u.check(conf))
}

func (u *update) check(conf *Config) error {
	if digest := u.o.Values["digest"]; digest != "" && digest != conf.digest() {
		if u.k == ct {
			return errors.New("detected modified configuration - file changed by other user? Try again.") // Proxmox's words
		}
		return errors.New("checksum mismatch (file change by other user?)")
	}
	if err := locked(u.k, conf); err != nil && !u.o.Is("skiplock") {
		return err
	}
	next := &Config{Values: conf.merged()}
	maps.Copy(next.Values, u.values)
	if u.values["memory"]+u.values["balloon"] != "" && next.number("balloon", 0) > next.number("memory", u.k.memory) {
		return errors.New("balloon value too large (must be smaller than assigned memory)")
	}
	return nil
}

func (u *update) run(ctx context.Context, say func(string)) error {
	var failed error
	err := u.change(ctx, u.k, u.id, func(conf *Config) error {
		if err := u.check(conf); err != nil {
			return err
		}
		if u.k == vm {
			say(u.announcement())
		}
		e := u.editing(u.k, u.id, conf, say)
		if failed = u.stage(ctx, e); failed == nil {
			failed = e.settle(ctx, u.call, func(key string) bool { return u.touches(key) || key == "boot" })
		} else if u.k == ct {
			return failed // a VM keeps what has become pending so far
		}
		return ctx.Err()
	})
	return cmp.Or(err, failed)
}

func (u *update) touches(key string) bool {
	_, given := u.values[key]
	return given || slices.Contains(u.remove, key)
}

func (u *update) announcement() string {
	line := fmt.Sprintf("update VM %d:", u.id)
	for _, key := range slices.Sorted(maps.Keys(u.o.Values)) {
		switch key {
		case "digest", "output-format", "noproxy":
		case "cipassword":
			line += " -cipassword <hidden>"
		default:
			line += " -" + key + " " + u.o.Values[key]
		}
	}
	return line
}

// stage makes the changes pending.
func (u *update) stage(ctx context.Context, e *editor) error {
	for _, key := range u.revert {
		if err := e.unstage(ctx, key); err != nil {
			return err
		}
	}
	for _, key := range u.remove {
		if err := u.stageRemoval(ctx, e, key); err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(u.values)) {
		if err := u.stageValue(ctx, e, key, u.values[key]); err != nil {
			return err
		}
	}
	return nil
}

// unstage drops the pending change of an option. A disk that was made for it becomes unused.
func (e *editor) unstage(ctx context.Context, key string) error {
	value := e.conf.Pending[key]
	delete(e.conf.Pending, key)
	e.conf.Deleted = slices.DeleteFunc(e.conf.Deleted, func(gone string) bool { return strings.TrimPrefix(gone, "!") == key })
	if d, ok := vm.driveOf(key, value); !ok || pvecfg.Properties(e.conf.Values[key])[""] == d.file {
		return nil
	}
	return e.detach(ctx, key, value, false)
}

func (u *update) stageRemoval(ctx context.Context, e *editor, key string) error {
	conf := e.conf
	_, current := conf.Values[key]
	_, isDrive := u.k.driveOf(key, "x")
	switch {
	case key == "description" && len(conf.Description) > 0:
		conf.Description = nil
		return nil
	case !current && conf.Pending[key] == "":
		fmt.Fprintf(u.p.Stderr, "cannot delete '%s' - not set in current configuration!\n", key)
		return nil
	case u.k == ct && slices.Contains([]string{"memory", "rootfs", "ostype"}, key):
		return fmt.Errorf("unable to delete required option '%s'", key)
	case key == "unprivileged":
		return fmt.Errorf("unable to delete read-only option: '%s'", key)
	case conf.is("protection") && (isDrive || spareKey.MatchString(key)):
		return fmt.Errorf("can't remove drive '%s' - protection mode enabled", key)
	}
	if order := conf.bootOrder(); slices.Contains(order, key) {
		conf.Pending["boot"] = bootValue(slices.DeleteFunc(order, func(device string) bool { return device == key }))
	}
	err := e.unstage(ctx, key)
	if u.o.Is("force") {
		key = "!" + key
	}
	if current {
		conf.Deleted = append(conf.Deleted, key)
		slices.Sort(conf.Deleted)
	}
	return err
}

func (u *update) stageValue(ctx context.Context, e *editor, key, value string) (err error) {
	conf := e.conf
	d, isDrive := u.k.driveOf(key, value)
	switch {
	case key == "description":
		conf.Description = commentLines(value)
		return nil
	case key == "unprivileged":
		return fmt.Errorf("unable to modify read-only option: '%s'", key)
	case key == "cipassword":
		conf.Values[key] = u.hashed(value)
		return nil
	case key == "ostype" && u.k == vm && !u.touches("machine"):
		if pinned := u.pinnedMachine(value, conf.merged()["machine"]); pinned != "" {
			conf.Pending["machine"] = pinned
		}
	case key == "boot":
		for _, device := range perl.List(pvecfg.Properties(value)["order"]) {
			if conf.merged()[device]+u.values[device] == "" {
				return fmt.Errorf("invalid bootorder: device '%s' does not exist'", device)
			}
		}
	case isDrive && u.k == ct && conf.is("protection"):
		return fmt.Errorf("can't update CT %d drive '%s' - protection mode enabled", u.id, key)
	case isDrive && u.k == vm:
		if value, err = e.attach(ctx, u.call, d); err != nil {
			e.undo(ctx)
			return err
		}
		e.made = nil
		if order := conf.bootOrder(); len(order) > 0 && d.cdrom && !d.cloud && !slices.Contains(order, key) && !strings.Contains(value, "-cloudinit") {
			conf.Pending["boot"] = bootValue(append(order, key))
		}
	}
	err = e.unstage(ctx, key)
	if now, ok := conf.Values[key]; !ok || now != value {
		conf.Pending[key] = value
	}
	return err
}

func (c *Config) bootOrder() []string {
	return perl.List(pvecfg.Properties(c.merged()["boot"])["order"])
}

func bootValue(devices []string) string {
	if len(devices) == 0 {
		return " "
	}
	return "order=" + strings.Join(devices, ";")
}

// unlock is qm unlock and pct unlock.
func unlock(ctx context.Context, c *call) int {
	if err := c.change(ctx, c.k, c.id, func(conf *Config) error { delete(conf.Values, "lock"); return nil }); err != nil {
		return c.fail(err)
	}
	return 0
}
