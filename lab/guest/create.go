package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// errNoWorker is what pvedaemon says of a task that it loses, when another one ends at this moment.
var errNoWorker = errors.New("got no worker upid - start worker failed")

// extractTime is how long a container's template takes to unpack.
const extractTime = 2 * time.Second

// create is qm create and pct create.
func create(ctx context.Context, c *call) int {
	if c.archive() != "" {
		return restore(ctx, c)
	}
	values, err := c.givenOptions()
	if c.k == ct {
		values["rootfs"] = cmp.Or(values["rootfs"], c.storageFor("")+":4")
	}
	if err = cmp.Or(err, c.checkPool(), c.checkDrives(values)); err != nil {
		return c.fail(err)
	}
	failure := fmt.Sprintf("unable to create %s %d", c.k.noun, c.id)
	if err := c.reserve(ctx, c.id, "create"); err != nil {
		return c.fail(fmt.Errorf("%s - %w", failure, err))
	}
	if c.node.Phase(ctx, "guest:worker", 0) != nil {
		return c.fail(errNoWorker)
	}
	return c.task(ctx, c.k.task+"create", func(ctx context.Context, say func(string)) error {
		e := c.editing(c.k, c.id, ParseConfig(""), say)
		if err := e.orDiscard(ctx, c.build(ctx, e, values)); err != nil {
			return fmt.Errorf("%s - %w", failure, err)
		}
		if c.o.Is("start") { // in a task of its own, whose failure is not this one's
			say("Execute autostart")
			if err := c.startInTask(ctx, c.k, c.id); err != nil {
				say(err.Error())
			}
		}
		if c.o.Is("ha-managed") { // a failure is only a warning
			state := map[bool]string{true: "started", false: "stopped"}[c.o.Is("start")]
			pvetool.Output(ctx, c.p, "ha-manager", "add", c.sid(), "--state", state)
		}
		return nil
	})
}

// reserve takes an ID with a config that holds nothing but a lock.
func (c *call) reserve(ctx context.Context, id int, lock string) error {
	unlock, err := c.flock(ctx, c.k.lockPath(id), 5*time.Second, false)
	if err != nil {
		return err
	}
	defer unlock()
	if node, exists := c.anywhere(id); exists {
		noun := vm.noun
		if slices.Contains(c.ids(ct, node), id) {
			noun = ct.noun
		}
		return fmt.Errorf("%s %d already exists on node '%s'", noun, id, node)
	}
	if err := c.takeID(ctx, id); err != nil {
		return err
	}
	return c.store(c.k, id, ParseConfig("lock: "+lock))
}

// anywhere finds the node on which a guest's config lies.
func (a *actor) anywhere(id int) (node string, ok bool) {
	if _, err := a.view.Lstat("/etc/pve/nodes"); err != nil {
		return "", false
	}
	return a.node.HolderOf(id)
}

// orDiscard removes a new guest whose creation failed. A task that is killed leaves it, locked.
func (e *editor) orDiscard(ctx context.Context, err error) error {
	if err == nil || killed(ctx, err) {
		return err
	}
	e.actor = e.outliving()
	e.undo(context.WithoutCancel(ctx))
	_ = e.view.Remove(firewallPath(e.id)) // most guests have none
	return errors.Join(err, e.view.Remove(configPath(e.k, e.name, e.id)))
}

func firewallPath(id int) string { return fmt.Sprintf("/etc/pve/firewall/%d.fw", id) }

func (c *call) build(ctx context.Context, e *editor, values map[string]string) (err error) {
	unlock, err := c.flock(ctx, c.k.lockPath(c.id), time.Second, false)
	if err != nil {
		return err
	}
	defer unlock()
	conf := e.conf
	conf.Description = commentLines(values["description"])
	delete(values, "description")
	maps.Copy(conf.Values, values)
	c.w.setBlank(c.id, true)
	drives := c.k.drivesOf(values)
	if root := slices.IndexFunc(drives, func(d drive) bool { return d.key == "rootfs" }); root > 0 {
		drives = slices.Concat(drives[root:], drives[:root])
	}
	for _, d := range drives {
		if conf.Values[d.key], err = e.attach(ctx, c, d); err != nil {
			return err
		}
	}
	var defaults map[string]string
	if c.k == vm {
		defaults, err = c.vmDefaults(conf), c.node.Phase(ctx, "guest:create", 0)
	} else {
		defaults, err = c.extract(ctx, e.say)
	}
	if err != nil {
		return err
	}
	for key, value := range defaults {
		conf.Values[key] = cmp.Or(conf.Values[key], value)
	}
	if err := c.store(c.k, c.id, conf); err != nil || c.o.Values["pool"] == "" {
		return err
	}
	return c.addToPool(c.o.Values["pool"], c.id)
}

func (c *call) vmDefaults(conf *Config) map[string]string {
	if pinned := c.pinnedMachine(conf.Values["ostype"], conf.Values["machine"]); pinned != "" {
		conf.Values["machine"] = pinned
	}
	var order []string
	for _, cdrom := range []bool{false, true} {
		drives := slices.DeleteFunc(vm.drivesOf(conf.Values), func(d drive) bool { return d.cdrom != cdrom || busRank(d) < 0 })
		if len(drives) > 0 {
			order = append(order, slices.MinFunc(drives, func(a, b drive) int { return busRank(a) - busRank(b) }).key)
		}
	}
	if nics := conf.nics(); len(nics) > 0 {
		order = append(order, nics[0])
	}
	return map[string]string{
		"boot": bootValue(order), "smbios1": "uuid=" + c.newUUID(), "vmgenid": c.newUUID(),
		"meta": fmt.Sprintf("creation-qemu=%s.0,ctime=%d", c.qemuVersion(), c.m.Now().Unix()),
	}
}

// busRank is the place of a drive in the default boot order, or negative.
func busRank(d drive) int {
	return slices.Index([]string{"ide", "scsi", "virtio", "sata"}, family(d.key))*100 + integer(d.key[len(family(d.key)):])
}

// nics are the keys of a config's network cards.
func (c *Config) nics() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Values)), func(key string) bool { return family(key) != "net" })
}

// extract unpacks a container's template and returns the defaults. The system is told by the file's name.
func (c *call) extract(ctx context.Context, say func(string)) (map[string]string, error) {
	template := c.args[0]
	if _, err := c.readFile(ctx, template); err != nil {
		return nil, err
	}
	say(fmt.Sprintf("extracting archive '%s'", template))
	if err := c.setUpRoot(); err != nil {
		return nil, err
	}
	system, _, _ := strings.Cut(path.Base(template), "-")
	if ct.schema()["ostype"].Check(system) != "" {
		system = "debian"
	}
	defaults := map[string]string{"arch": "amd64", "ostype": system, "hostname": fmt.Sprintf("CT%d", c.id), "memory": "512", "swap": "512"}
	if c.node.Release().Major() >= 9 {
		defaults["unprivileged"] = "1"
	}
	return defaults, c.node.Phase(ctx, "guest:create", extractTime)
}

func (c *call) checkPool() error {
	pool := c.o.Values["pool"]
	if users, _ := c.view.ReadFile(userFile); pool != "" && !strings.Contains("\n"+string(users), "\npool:"+pool+":") {
		return fmt.Errorf("pool '%s' does not exist", pool)
	}
	return nil
}
