package mapping

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// devicesScript prints the files from which Proxmox VE takes what it compares at a guest's start.
const devicesScript = `cd /sys/bus/"$1"/devices 2>/dev/null || exit 0
grep -sH . */vendor */device */subsystem_vendor */subsystem_device */idVendor */idProduct
ls -d */mdev_supported_types */nvidia /sys/kernel/iommu_groups/*/devices/* 2>/dev/null; :`

// parseDevices returns the checked properties of each device, by its address.
func parseDevices(text string) map[string]entry {
	files, all := map[string]string{}, map[string]entry{}
	for line := range strings.FieldsSeq(text) {
		if group, ok := strings.CutPrefix(line, "/sys/kernel/iommu_groups/"); ok {
			files[path.Base(line)+"/group"], _, _ = strings.Cut(group, "/")
			continue
		}
		address, rest, _ := strings.Cut(line, "/")
		name, value, _ := strings.Cut(rest, ":")
		files[address+"/"+name], all[address] = cmp.Or(strings.TrimPrefix(value, "0x"), "1"), nil
	}
	for address := range all {
		file := func(name string) string { return files[address+"/"+name] }
		pair := func(a, b string) string { return strings.Trim(file(a)+":"+file(b), ":") }
		all[address] = entry{
			"id":           cmp.Or(pair("vendor", "device"), pair("idVendor", "idProduct")),
			"subsystem-id": pair("subsystem_vendor", "subsystem_device"), "iommugroup": file("group"),
			"mdev": cmp.Or(file("mdev_supported_types"), file("nvidia"), "0"),
		}
	}
	return all
}

// look returns the properties of what an entry names, one for each of its paths; nil if any of that is missing.
func (k kind) look(ctx context.Context, t module.Target, e entry) (found []entry, err error) {
	s, err := reconcile.OpenOn(ctx, t, e["node"], k.noun)
	if err != nil {
		return nil, err
	}
	if k.name == "dir" {
		out, err := s.Run(ctx, transport.Command{Script: `timeout 10 test -d "$1" && echo yes; [ $? -le 1 ]`, Argv: []string{e["path"]}})
		if out != "" {
			found = []entry{{}}
		}
		return found, err
	}
	devices, err := module.Remember(t, s.Node+" devices "+k.name, module.UntilWrite, func() (map[string]entry, error) {
		out, err := s.Run(ctx, transport.Command{Script: devicesScript, Argv: []string{k.name}})
		return parseDevices(out), err
	})
	return find(devices, e), err
}

func find(devices map[string]entry, e entry) (found []entry) {
	for address := range strings.SplitSeq(e["path"], ";") {
		for other, device := range devices {
			if e["path"] == "" && device["id"] == e["id"] {
				address = other
			}
		}
		device := devices[address]
		if device == nil {
			device = devices[address+".0"]
		}
		if device == nil {
			return nil
		}
		found = append(found, device)
	}
	return found
}

// arguments are the names of an entry's properties in a map block.
var arguments = map[string]string{
	"node": "node", "path": "path", "id": "id", "subsystem-id": "subsystem_id", "iommugroup": "iommu_group", "description": "comment",
}

// complete fills in what an entry leaves open. was is the stored entry for the same place, or nil. Its ID is kept, since
// that is how Proxmox VE keeps a guest from getting another device. saw tells why a guest would not start, if so.
func complete(e, was entry, found []entry) (whole entry, saw, fix string) {
	whole = maps.Clone(e)
	for _, name := range []string{"id", "subsystem-id", "iommugroup"} {
		value := was[name]
		if found != nil && (name != "id" || value == "") {
			value = found[0][name]
		}
		if whole[name] = cmp.Or(e[name], value); whole[name] == "" {
			delete(whole, name)
		}
		for i, device := range found {
			if device[name] != whole[name] && saw == "" && (i == 0 || name != "iommugroup") {
				saw = fmt.Sprintf("%s has the %s %s, not %s", e["path"], arguments[name], cmp.Or(device[name], "none"), whole[name])
				fix = fmt.Sprintf("correct the \"path\" argument, or set %s = %q if this is the intended device", arguments[name], device[name])
			}
		}
	}
	if saw != "" && was != nil { // nothing is taken from a stranger
		whole = maps.Clone(was)
		maps.Copy(whole, e)
	}
	if _, declared := e["description"]; !declared {
		whole["description"] = was["description"]
	}
	if whole["description"] == "" {
		delete(whole, "description")
	}
	return whole, saw, fix
}

// storedAt returns the entry for the same place as e, or nil.
func storedAt(stored []entry, e entry) entry {
	return lists.First(stored, func(s entry) bool { return s["node"] == e["node"] && path.Clean(s["path"]) == path.Clean(e["path"]) })
}
