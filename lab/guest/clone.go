package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// Templates and clones follow qemu-server 9.2.6, API2/Qemu.pm, and pve-container 6.1.10, API2/LXC.pm.

var (
	macAddress = regexp.MustCompile(`(?i)([0-9a-f]{2}:){5}[0-9a-f]{2}`)
	smbiosUUID = regexp.MustCompile(`uuid=[^,]*`)
)

func makeTemplate(ctx context.Context, c *call) int {
	conf, err := c.load(c.k, c.id)
	switch {
	case err != nil:
	case len(conf.Snapshots) > 0:
		err = fmt.Errorf("unable to create template, because %s contains snapshots", c.k.noun)
	case conf.is("template"):
		err = errors.New("you can't convert a template to a template")
	case c.runs(c.id):
		err = fmt.Errorf("you can't convert a %s to template if %[1]s is running", c.k.noun)
	default:
		err = locked(c.k, conf)
	}
	if err != nil {
		return c.fail(err)
	}
	if c.k == ct { // its call does not tell the task's ID
		ctx = pvetool.Unnamed(ctx, c.p)
		defer func() { c.upid = "" }()
	}
	return c.taskWithoutStatus(ctx, c.k.task+"template", func(conf *Config) error {
		if err := c.node.Phase(ctx, "guest:template", 0); err != nil {
			return err
		}
		all := c.storages()
		for _, d := range c.k.disksOf(conf.Values) {
			sid, _, _ := d.volume()
			if all[sid] == nil {
				continue
			}
			base := all[sid].asBase(d.file)
			if err := cmp.Or(c.w.images.SetImage(ctx, c.node, d.file, c.id, -1), c.w.images.SetImage(ctx, c.node, base, c.id, d.size())); err != nil {
				return err
			}
			conf.Values[d.key] = d.with(base)
		}
		conf.Values["template"] = "1"
		return nil
	})
}

// cloning is one call of clone.
type cloning struct {
	*call
	newID  int
	target string
	full   bool
	source map[string]string
	notes  []string
}

// cloneWait is how long the clone of a VM waits for the locks of its source and its target.
const cloneWait = time.Second

func clone(ctx context.Context, c *call) int {
	id, err := parseID(c.args[0])
	if err != nil {
		return c.fail(invalid("newid", err.Error()))
	}
	job := &cloning{call: c, newID: id, target: cmp.Or(c.o.Values["target"], c.name)}
	if err := job.check(); err != nil {
		return c.fail(err)
	}
	if c.k == vm {
		if err := c.takeID(ctx, id); err != nil {
			return c.fail(err)
		}
		return c.task(ctx, "qmclone", job.cloneVM)
	}
	// A container is locked in its config, so it has one clone at a time.
	if err := c.changeUnlocked(ctx, func(conf *Config) error { conf.Values["lock"] = "disk"; return nil }); err != nil {
		return c.fail(err)
	}
	release := func(err error) error {
		if killed(ctx, err) {
			return err
		}
		return errors.Join(err, c.outliving().change(context.WithoutCancel(ctx), ct, c.id, func(conf *Config) error { delete(conf.Values, "lock"); return nil }))
	}
	if err := c.reserve(ctx, id, "create"); err != nil {
		return c.fail(release(err))
	}
	if c.node.Phase(ctx, "guest:worker", 0) != nil { // both locks stay, and the config is written but for its volumes
		return c.fail(errors.Join(errNoWorker, c.change(ctx, ct, id, func(conf *Config) error {
			*conf = *job.config()
			conf.Values["lock"] = "create"
			return nil
		})))
	}
	return c.task(ctx, "vzclone", func(ctx context.Context, say func(string)) error { return release(job.run(ctx, "create", say)) })
}

func (c *cloning) cloneVM(ctx context.Context, say func(string)) error {
	for _, id := range []int{c.id, c.newID} {
		unlock, err := c.flock(ctx, vm.lockPath(id), cloneWait, id == c.id && !c.runs(id))
		if err != nil {
			return err
		}
		defer unlock()
	}
	if err := c.check(); err != nil {
		return err
	}
	if err := c.view.WriteFile(configPath(vm, c.name, c.newID), []byte("# qmclone temporary file\nlock: clone\n"), 0o640); err != nil {
		return fmt.Errorf("unable to create VM %d: %w", c.newID, err)
	}
	return c.run(ctx, "clone", say)
}

// check reads the source and refuses what cannot be cloned.
func (c *cloning) check() error {
	conf, err := c.load(c.k, c.id)
	if err != nil {
		return err
	}
	snapshot := c.o.Values["snapname"]
	c.full = c.o.Is("full") || c.o.Values["full"] == "" && !conf.is("template")
	if c.source, c.notes = conf.Values, conf.Description; snapshot != "" {
		c.source = conf.Snapshots[snapshot]
	}
	switch node, exists := c.anywhere(c.newID); {
	case c.k == ct && locked(ct, conf) != nil:
		return locked(ct, conf)
	case exists && c.k == vm && node == c.name:
		return fmt.Errorf("unable to create VM %d: config file already exists", c.newID)
	case exists:
		return fmt.Errorf("%s %d already exists on node '%s'", c.k.noun, c.newID, node)
	case !slices.Contains(c.node.Members(), c.target):
		return fmt.Errorf("no such cluster node '%s'", c.target)
	case c.source == nil:
		return noSnapshot(snapshot)
	case snapshot == "" && c.runs(c.id) && c.source["tpmstate0"] != "":
		return errors.New("cannot clone TPM state while VM is running")
	case c.k == ct && snapshot == "" && c.runs(c.id):
		return &statusError{"Full clone of a running container is only possible from a snapshot", pvetool.ExitDie}
	}
	for _, name := range []string{"storage", "format"} {
		if !c.full && c.o.Values[name] != "" {
			return fmt.Errorf("parameter '%s' not allowed for linked clones", name)
		}
	}
	for _, d := range c.drives() {
		if err := c.checkDrive(d); err != nil {
			return err
		}
	}
	return cmp.Or(c.checkPool(), locked(c.k, conf))
}

// drives are those of the source that the clone gets volumes for.
func (c *cloning) drives() []drive {
	return slices.DeleteFunc(c.k.drivesOf(c.source), func(d drive) bool { return d.unused || d.cdrom && !d.cloud })
}

func (c *cloning) copies(d drive) bool { return c.full || d.cloud || d.key == "tpmstate0" }

func (c *cloning) checkDrive(d drive) error {
	all := c.storages()
	sid, name, ok := d.volume()
	if !ok {
		return fmt.Errorf("unable to clone '%s' (%s)", d.file, d.key)
	}
	to := cmp.Or(c.o.Values["storage"], sid)
	_, err := c.diskStorage(c.k, to)
	if err := cmp.Or(checkStorage(all, sid, c.name), err, checkStorage(all, to, c.target)); err != nil {
		return err
	}
	switch {
	case c.target != c.name && to != sid && !all[to].shared:
		return fmt.Errorf("can't clone to non-shared storage '%s'", to)
	case c.target != c.name && (!all[to].shared || c.k == vm && !all[sid].shared):
		return fmt.Errorf("can't clone %s to node '%s' (%[1]s uses local storage)", c.k.noun, c.target)
	case !c.copies(d) && (!strings.HasPrefix(baseName(name), "base") || c.k == ct && !all[sid].copyOnWrite()):
		if c.k == ct {
			return &statusError{fmt.Sprintf("Linked clone feature for '%s' is not available", d.file), pvetool.ExitDie}
		}
		return &statusError{fmt.Sprintf("Linked clone feature is not supported for '%s' (%s)", d.file, d.key), pvetool.ExitDie}
	}
	return nil
}

// config makes the clone's config without its volumes.
func (c *cloning) config() *Config {
	conf := ParseConfig("")
	conf.Description = c.notes
	for _, key := range slices.Sorted(maps.Keys(c.source)) {
		switch value := c.source[key]; family(key) {
		case "unused", "template", "parent", "snaptime", "description":
		case "net":
			conf.Values[key] = c.storedNIC(c.k, macAddress.ReplaceAllString(value, c.newMAC()))
		case "vmgenid":
			conf.Values[key] = c.newUUID()
		default:
			conf.Values[key] = value
		}
	}
	for _, d := range c.drives() {
		delete(conf.Values, d.key)
	}
	if c.k == vm {
		conf.Values["name"] = "Copy-of-VM-" + cmp.Or(c.source["name"], strconv.Itoa(c.id))
		conf.Values["smbios1"] = smbiosUUID.ReplaceAllString(cmp.Or(c.source["smbios1"], "uuid="), "uuid="+c.newUUID())
	}
	if name := c.o.Values[c.k.nameKey]; name != "" {
		conf.Values[c.k.nameKey] = name
	}
	if note := c.o.Values["description"]; note != "" {
		conf.Description = commentLines(note)
	}
	return conf
}

// run fills the clone's config, which lies on the source's node and is locked until the end.
func (c *cloning) run(ctx context.Context, lock string, say func(string)) error {
	say(fmt.Sprintf("creating a clone of %s %d with ID %d", map[*kind]string{vm: "VM", ct: "container"}[c.k], c.id, c.newID))
	e := c.editing(c.k, c.newID, c.config(), say)
	e.conf.Values["lock"] = lock
	if err := e.orDiscard(ctx, c.assemble(ctx, e)); err != nil {
		return fmt.Errorf("clone failed: %w", err)
	}
	return nil
}

func (c *cloning) assemble(ctx context.Context, e *editor) error {
	if rules, err := c.view.ReadFile(firewallPath(c.id)); err == nil {
		if err := c.view.WriteFile(firewallPath(c.newID), rules, 0o640); err != nil {
			return err
		}
	}
	for _, d := range c.drives() {
		if err := c.cloneDrive(ctx, e, d); err != nil {
			return err
		}
		if err := c.store(c.k, c.newID, e.conf); err != nil {
			return err
		}
	}
	if err := c.node.Phase(ctx, "guest:clone", 0); err != nil {
		return err
	}
	c.w.setBlank(c.newID, c.w.isBlank(c.id))
	delete(e.conf.Values, "lock")
	err := c.store(c.k, c.newID, e.conf)
	if err == nil && c.target != c.name {
		err = c.view.Rename(configPath(c.k, c.name, c.newID), configPath(c.k, c.target, c.newID))
	}
	if err != nil || c.o.Values["pool"] == "" {
		return err
	}
	return c.addToPool(c.o.Values["pool"], c.newID)
}

func (c *cloning) cloneDrive(ctx context.Context, e *editor, d drive) (err error) {
	sid, name, _ := d.volume()
	to := c.storages()[cmp.Or(c.o.Values["storage"], sid)]
	var volume, format string
	if to.files() {
		format = cmp.Or(c.o.Values["format"], formatOf(name))
	}
	e.say(fmt.Sprintf("create %s clone of drive %s (%s)", map[bool]string{true: "full", false: "linked"}[c.copies(d)], d.key, d.file))
	switch {
	case d.cloud:
		volume, err = e.cloudDrive(ctx, to, drive{key: d.key, opts: map[string]string{"format": format}})
		d.opts["size"] = formatSize(cloudDriveSize)
	case c.copies(d):
		if volume, err = e.allocate(ctx, to, format, d.size(), func(free string) string { return free }); err == nil {
			err = c.fill(ctx, to, d, e.say)
		}
	default:
		volume, err = e.allocate(ctx, to, map[bool]string{true: "qcow2"}[to.files()], d.size(), func(free string) string {
			if to.kind == "lvmthin" { // a thin snapshot does not depend on its origin
				return free
			}
			return d.file + "/" + strings.TrimPrefix(free, sid+":")
		})
	}
	e.conf.Values[d.key] = d.with(volume)
	return err
}
