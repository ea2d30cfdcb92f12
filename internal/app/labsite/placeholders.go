package labsite

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	pveguest "github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/runbooks"
)

// addPlaceholders adds the guests that the nodes list and that no task can create.
func (a *assumer) addPlaceholders(doc *runbooks.Document, c *inventory.Cluster) {
	tasks := presentIn(doc, c, "vm", "container", "ha_resource", "replication", "storage")
	policies := doc.GuestPolicies(c.Name)
	for _, h := range a.nodes {
		for _, id := range h.Node.Guests {
			g, needed := placeholder(tasks, id)
			if !needed {
				continue
			}
			if slices.ContainsFunc(policies, func(e guestrule.Entry) bool { return e.ID == id && e.Stops }) {
				g = tiedToNode(g)
			}
			g.Running = slices.Contains(h.Node.Running, id)
			for _, d := range g.Disks {
				if !a.addLocalStorage(findTask(tasks, "storage", "id", d.Storage)) {
					g.Running = false // the site has yet to add its storage
				}
			}
			if m := machineOf(a.spec, h.Name); a.formed == nil {
				m.Guests = append(m.Guests, g)
			} else {
				a.formed.Guests[h.Name] = append(a.formed.Guests[h.Name], g)
			}
			a.spec.Assumed = append(a.spec.Assumed, "placeholders for the guests of "+c.Name)
		}
	}
}

// tiedToNode gives a placeholder the kind of obstacle for which the real guest has a policy that stops it. Without an obstacle,
// pxrun would advise removing that policy. A declared container keeps the settings that its task expects.
func tiedToNode(g guest.Spec) guest.Spec {
	switch {
	case g.Type == "":
		g.Options = map[string]string{"usb0": "host=1234:5678"}
	case g.Name == "":
		g.Options = map[string]string{"mp0": "/mnt,mp=/mnt"}
	}
	return g
}

func findTask(tasks []declared, module, path, value string) declared {
	return lists.First(tasks, func(d declared) bool { return d.module == module && slices.Contains(d.values[path], value) })
}

// placeholder is a small guest with the type and the volumes that the tasks expect.
func placeholder(tasks []declared, id int) (g guest.Spec, needed bool) {
	const smallMiB = 128
	number := strconv.Itoa(id)
	has := func(module, path, value string) bool { return findTask(tasks, module, path, value).module != "" }
	if d := findTask(tasks, "container", "id", number); d.module != "" {
		return declaredContainer(d, id), d.get("image") == "" && largest(d.values["clone"]) == 0
	}
	g = guest.Spec{ID: id, MemoryMiB: smallMiB}
	if has("ha_resource", "resources", "ct:"+number) {
		g.Type = "lxc"
	}
	if zfs := findTask(tasks, "storage", "type", "zfspool").get("id"); zfs != "" && has("replication", "guest", number) {
		g.Disks = []guest.Disk{{Storage: zfs, SizeGiB: 1}}
	}
	return g, !has("vm", "id", number)
}

// declaredContainer has those settings of a task that the task cannot change later.
func declaredContainer(d declared, id int) guest.Spec {
	g := guest.Spec{ID: id, Type: "lxc", Name: cmp.Or(d.get("name"), d.label), Template: d.get("template") == "true"}
	g.MemoryMiB = largest(d.values["memory"])
	if d.get("unprivileged") == "false" {
		g.Options = map[string]string{"unprivileged": "0"}
	}
	size := int(pveguest.ParseSize(d.get("rootfs.size")) >> 30)
	g.Disks = []guest.Disk{{Storage: cmp.Or(d.get("rootfs.storage"), "local-lvm"), SizeGiB: max(1, size)}}
	return g
}

// addLocalStorage enters a declared storage on local disks into storage.cfg. It reports whether the lab has the storage.
func (a *assumer) addLocalStorage(d declared) bool {
	head := fmt.Sprintf("%s: %s\n", d.get("type"), d.get("id"))
	if strings.Contains(a.storages, head) {
		return true
	}
	if !slices.Contains([]string{"zfspool", "lvmthin", "lvm"}, d.get("type")) {
		return false
	}
	a.storages += head
	for _, key := range []string{"pool", "vgname", "thinpool", "content", "nodes"} {
		if d.get(key) != "" {
			a.storages += fmt.Sprintf("\t%s %s\n", key, strings.Join(d.values[key], ","))
		}
	}
	a.storages += "\n"
	return true
}
