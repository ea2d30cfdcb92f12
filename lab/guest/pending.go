package guest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// What a running guest takes at once follows vmconfig_hotplug_pending of qemu-server 9.2.6 and pve-container 6.1.10.
var (
	cloudOptions = strings.Fields("cicustom cipassword citype ciupgrade ciuser nameserver searchdomain sshkeys ipconfig")
	atOnce       = map[*kind][]string{
		vm: append(strings.Fields("hookscript lock migrate_downtime migrate_speed name onboot protection shares startup tags vmstatestorage cpulimit cpuunits unused"), cloudOptions...),
		ct: strings.Fields("onboot startup protection hostname hookscript cores tags lock cpulimit cpuunits memory swap net unused"),
	}
	// hotplugFeature is the word of the option hotplug that a family of options needs.
	hotplugFeature = map[string]string{"net": "network", "scsi": "disk", "virtio": "disk", "usb": "usb", "tablet": "usb", "vcpus": "cpu", "memory": "memory"}
	// coldDriveProperties cannot change while a disk is attached.
	coldDriveProperties = strings.Fields("aio discard iothread queues product cache ssd vendor ro")
)

func family(key string) string { return strings.TrimRight(key, "0123456789") }

func (c *Config) hotplugs(feature string) bool {
	features := cmp.Or(c.Values["hotplug"], "1")
	if features == "1" {
		features = "network,disk,usb"
	}
	return slices.Contains(perl.List(features), feature)
}

func differ(a, b map[string]string, keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return a[key] != b[key] })
}

// sameCard reports whether a VM's network card can change from one value to the other without being unplugged.
func sameCard(old, value string) bool {
	return strings.Split(old, ",")[0] == strings.Split(value, ",")[0] &&
		!differ(pvecfg.Properties(old), pvecfg.Properties(value), "queues", "mtu")
}

// hot reports whether a running guest takes a value at once; "" is a removal.
func (e *editor) hot(key, value string) bool {
	old, of := e.conf.Values[key], family(key)
	was, will := pvecfg.Properties(old), pvecfg.Properties(value)
	d, isDrive := e.k.driveOf(key, value)
	switch {
	case slices.Contains(atOnce[e.k], of):
		return true
	case e.k == ct:
		return (of == "mp" || of == "dev") && old == ""
	case key == "balloon":
		return (old == "0") == (value == "0")
	case key == "hotplug":
		return !strings.Contains(old+value, "memory") && !strings.Contains(old+value, "cpu")
	case key == "agent":
		return old != "" && value != "" && agentEnabled(old) == agentEnabled(value) && !differ(was, will, "type", "freeze-fs-on-backup")
	case of == "usb" && !slices.Contains([]string{"l26", "win8", "win10", "win11"}, e.conf.Values["ostype"]):
		return false
	case of == "net" && old != "" && sameCard(old, value):
		return true
	case isDrive && old != "" && of != "efidisk" && of != "tpmstate" && (d.cdrom || was[""] == d.file):
		return d.cdrom || !differ(was, will, coldDriveProperties...)
	}
	return e.conf.hotplugs(hotplugFeature[of])
}

// settle applies pending changes: all of a stopped guest, and the selected ones that a running one takes.
func (e *editor) settle(ctx context.Context, c *call, selected func(key string) bool) error {
	running := e.runs(e.id)
	var problems []string
	try := func(key, value string, destroy bool) {
		if running && (!selected(key) || !e.hot(key, value)) {
			return
		}
		if err := e.apply(ctx, c, key, value, destroy); err != nil {
			problems = append(problems, key+": "+map[bool]string{true: "hotplug problem - ", false: "unable to apply pending change " + key + " : "}[running]+err.Error())
		}
	}
	for _, gone := range slices.Clone(e.conf.Deleted) {
		key, destroy := strings.CutPrefix(gone, "!")
		try(key, "", destroy)
	}
	for _, key := range slices.Sorted(maps.Keys(e.conf.Pending)) {
		try(key, e.conf.Pending[key], false)
	}
	e.dropUsed()
	if running && e.conf.hotplugs("cloudinit") {
		delete(e.conf.Special, cloudSection)
	}
	if len(problems) > 0 {
		return &pvetool.ParamError{Head: "Parameter verification failed.", Lines: problems}
	}
	return nil
}

// plugCard says why a running guest does not take a network card. Only a system in a VM lets go of the old one.
func (e *editor) plugCard(key, old, value string) error {
	if e.k == vm && old != "" && !sameCard(old, value) && e.w.isBlank(e.id) {
		return fmt.Errorf("error on hot-unplugging device '%s' - still busy in guest?", key) // Proxmox's words
	}
	if bridge := pvecfg.Properties(value)["bridge"]; bridge != "" && !e.hasBridge(bridge) {
		return fmt.Errorf("bridge '%s' does not exist", bridge)
	}
	return nil
}

// apply makes one pending change current.
func (e *editor) apply(ctx context.Context, c *call, key, value string, destroy bool) (err error) {
	conf, old, running := e.conf, e.conf.Values[key], e.runs(e.id)
	d, isDrive := e.k.driveOf(key, value)
	if running && family(key) == "net" {
		if err := e.plugCard(key, old, value); err != nil {
			return err
		}
		e.replug(e.id, key, value)
	}
	if isDrive && family(key) == "mp" {
		if value, err = e.attach(ctx, c, d); err != nil {
			return err
		}
	}
	if !isDrive || key != "rootfs" && pvecfg.Properties(old)[""] != d.file {
		if err := e.detach(ctx, key, old, destroy); err != nil {
			return err
		}
	}
	if running && e.k == vm {
		conf.noteCloudChange(key, old, value)
	}
	conf.Values[key] = value
	if value == "" {
		delete(conf.Values, key)
	}
	delete(conf.Pending, key)
	conf.Deleted = slices.DeleteFunc(conf.Deleted, func(gone string) bool { return strings.TrimPrefix(gone, "!") == key })
	return nil
}

// applyPending makes the pending changes of a stopped guest current, and stores the config if there were any.
func (a *actor) applyPending(ctx context.Context, k *kind, id int, conf *Config, say func(string)) error {
	if len(conf.Pending)+len(conf.Deleted) == 0 {
		return nil
	}
	if err := a.editing(k, id, conf, say).settle(ctx, &call{actor: a, k: k, id: id}, nil); err != nil {
		say(pvetool.OneLine(err.Error()))
	}
	return a.store(k, id, conf)
}

// pendingRows is the answer of pending: each option with its value, its next value, and whether it will go.
func (c *Config) pendingRows(k *kind) []pvetool.Object {
	now, next := k.shown(c.Values), k.shown(c.Pending)
	now["digest"] = c.digest()
	if len(c.Description) > 0 {
		now["description"] = c.description(k)
	}
	both := maps.Clone(now)
	maps.Copy(both, next)
	var rows []pvetool.Object
	for _, key := range slices.Sorted(maps.Keys(both)) {
		row := pvetool.Object{"key": key, "value": now[key], "pending": next[key]}
		maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
		for n, gone := range []string{key, "!" + key} {
			if slices.Contains(c.Deleted, gone) {
				row["delete"] = n + 1
			}
		}
		rows = append(rows, row)
	}
	return rows
}
