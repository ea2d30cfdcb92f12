// Package mapping declares resource mappings: names under which guests get a device or a directory of their node.
package mapping

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

var (
	//go:embed mapping_pci.md
	pciDoc string
	//go:embed mapping_usb.md
	usbDoc string
	//go:embed mapping_dir.md
	dirDoc string
)

// kind has its name in the API, and the name of its file in /etc/pve/mapping.
type kind struct{ name, file, noun, lister string }

// All returns the modules of this family.
func All() []module.Module {
	return []module.Module{
		define[pciArgs]("mapping_pci", kind{"pci", "pci", "PCI mapping", "lspci -Dnn"}, "PCI passthrough, such as of a GPU", pciDoc),
		define[usbArgs]("mapping_usb", kind{"usb", "usb", "USB mapping", "lsusb; lsusb -t"}, "USB passthrough", usbDoc),
		define[dirArgs]("mapping_dir", kind{"dir", "directory", "directory mapping", ""}, "a directory that a node shares with its guests", dirDoc),
	}
}

type declaration interface {
	entries() []entry
	allowed() []string
}

func define[A declaration](name string, k kind, what, doc string) module.Module {
	spec := module.Spec{Name: name, Summary: "Declare a resource mapping for " + what, Doc: doc}
	return reconcile.Define(spec, reconcile.Kind[A]{
		Collection: &reconcile.Collection{
			Name: name, Noun: k.noun, Path: "/cluster/mapping/" + k.name, Key: "id", List: k.list,
		},
		Known: []string{"map,array,always"}, ReadOnly: []string{"type"}, Diff: diff,
		Resolve: func(ctx context.Context, s *reconcile.Session, a A, have object.Values, want *object.Object) error {
			return k.resolve(ctx, s, a.entries(), have, want)
		},
		Check: func(ctx context.Context, s *reconcile.Session, a A, step reconcile.Step) error {
			return k.check(ctx, s, a.allowed(), step)
		},
		Describe: func(_ A, step reconcile.Step, c *module.Change) {
			forecast.Add(c, forecast.Mapping{Name: k.file + "/" + step.Want.Key, Nodes: nodesOf(entriesAfter(step))})
		},
		Calls: func(step reconcile.Step, usual api.Call) []api.Call {
			if k.name != "dir" && slices.ContainsFunc(parseEntries(step.Want.Values["map"]), func(e entry) bool { return e["id"] == "" }) {
				usual.Path = "" // a forecast: the device is yet to come
			}
			return []api.Call{usual}
		},
		Omit: func(_ string, have object.Values) []string { delete(have, "map"); return nil }, Import: withBlocks,
	})
}

// offered reports whether Proxmox VE has the kind. Directory mappings came with 8.4.
func (k kind) offered(ctx context.Context, s *reconcile.Session) (bool, error) {
	if k.name != "dir" {
		return true, nil
	}
	var kinds []struct{ Name string }
	err := s.Get(ctx, "/cluster/mapping", nil, &kinds)
	return slices.Contains(kinds, struct{ Name string }{k.name}), err
}

func (k kind) list(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	if offered, err := k.offered(ctx, s); !offered {
		return nil, err
	}
	return s.List(ctx, &reconcile.Collection{Path: "/cluster/mapping/" + k.name, Key: "id"})
}

// resolve completes the entries from the nodes. What would keep a guest from starting is refused, or is a finding if the
// entry is stored like that.
func (k kind) resolve(ctx context.Context, s *reconcile.Session, entries []entry, have object.Values, want *object.Object) error {
	t, subject, stored := s.Target, k.noun+" "+want.Key, parseEntries(have["map"])
	var lines []string
	for _, e := range entries {
		node, was := e["node"], storedAt(stored, e)
		if !slices.Contains(t.Cluster().Nodes, node) {
			return s.Refuse(node+" is not a node of the cluster."+diag.DidYouMean(node, t.Cluster().Nodes), "a node", "correct the \"node\" argument")
		}
		if len(was) == 0 && len(entries) > 1 && t.Memory().SetbackLog().SkipsNode(node) { // a later run adds it
			continue
		}
		found, err := k.look(ctx, t, e)
		whole, saw, fix := complete(e, was, found)
		state, earlier := finding.Failing, forecast.Of(t).On(node)
		coming := k.mayBring(earlier, cmp.Or(e["path"], e["id"]))
		switch {
		case err != nil:
			state, saw, fix, coming = finding.Unreachable, "the entry cannot be checked: "+err.Error(), "make the node reachable", ""
		case found == nil && k.name == "dir":
			saw, fix = "there is no directory "+e["path"], "correct the \"path\" argument, or create the directory with an earlier \"file\" or zfs_dataset task"
		case found == nil:
			saw, fix = "there is no device "+cmp.Or(e["path"], e["id"]), "correct the entry, or set the \"id\" argument to map the device anyway"
		case k.name == "pci" && saw == "":
			saw, fix = judgePCI(t, subject, e, found[0], want.Values)
		}
		lines = append(lines, whole.String())
		switch {
		case coming != "" && (saw != "" || k.name == "pci"): // a reboot may renumber the IOMMU groups
			s.Forecast = cmp.Or(s.Forecast, coming)
		case saw == "":
		case was.String() == whole.String() && (fix != fixMdev || cmp.Or(have["mdev"], "0") == want.Values["mdev"]),
			found == nil && e["id"] != "":
			t.Output().Found(finding.Finding{Subject: subject, Host: node, State: state, Text: subject + ": " + saw, Fix: fix})
		default:
			r := s.Refuse(saw, "a mapping entry that allows a guest to start", fix)
			r.Host, r.Look = node, k.lister
			return r
		}
	}
	if lines != nil {
		want.Values["map"] = strings.Join(lines, "\n")
	}
	return nil
}

// mayBring is the reason for a forecast if an earlier task may bring what an entry names.
func (k kind) mayBring(earlier forecast.Earlier, what string) string {
	if k.name == "dir" {
		const effects = forecast.Files | forecast.Mounts | forecast.Storages | forecast.Installs | forecast.Ceph
		return earlier.MayBring(effects, what, forecast.Need{Thing: traits.Path, Name: what})
	}
	return earlier.MayBring(forecast.Devices, what)
}

const fixMdev = "remove the \"mdev\" argument, and load the same driver on all nodes"

// judgePCI takes mdev from the first device unless it is declared.
func judgePCI(t module.Target, subject string, e, device entry, want object.Values) (saw, fix string) {
	if want["mdev"] = cmp.Or(want["mdev"], device["mdev"]); want["mdev"] != device["mdev"] {
		return fmt.Sprintf("the device %s has mdev=%s, but the mapping has mdev=%s", e["path"], device["mdev"], want["mdev"]), fixMdev
	}
	if device["iommugroup"] == "" {
		t.Output().Found(finding.Finding{
			Subject: subject, Host: e["node"], State: finding.Disabled, Text: subject + ": " + e["path"] + " is in no IOMMU group",
			Fix: "enable the IOMMU in the firmware and the kernel, reboot, and apply again",
		})
	}
	return "", ""
}

// diff compares the entries node by node. On one node their order counts: a guest gets the first device that is free.
func diff(have, want object.Values) []object.Difference {
	return slices.DeleteFunc(object.FieldsOf[pciArgs]().Diff(have, want), func(d object.Difference) bool {
		return d.Name == "map" && sortedByNode(d.Have) == sortedByNode(d.Want)
	})
}

func sortedByNode(lines string) string {
	entries := parseEntries(lines)
	slices.SortStableFunc(entries, func(a, b entry) int { return strings.Compare(a["node"], b["node"]) })
	return fmt.Sprint(entries)
}

func entriesAfter(step reconcile.Step) []entry {
	if step.Want.Absent {
		return nil
	}
	return parseEntries(cmp.Or(step.Want.Values["map"], step.Have["map"]))
}

func nodesOf(entries []entry) []string {
	return lists.Map(entries, func(e entry) string { return e["node"] })
}

func (k kind) check(ctx context.Context, s *reconcile.Session, allowed []string, step reconcile.Step) error {
	if step.Action != module.Create {
		return CheckUsers(ctx, s, k.file+"/"+step.Want.Key, allowed, step)
	}
	switch offered, err := k.offered(ctx, s); {
	case err != nil:
		return err
	case !offered:
		return s.Refuse(s.Node+" does not support directory mappings", "Proxmox VE 8.4 or later", "upgrade the nodes first")
	case step.Want.Values["map"] == "" && s.Forecast == "":
		return s.Refuse("the mapping does not exist, and the task has no \"map\" block", "at least one entry", "add a \"map\" block")
	}
	return nil
}

// CheckUsers refuses to take the mapping from a node on which a guest may have to start. If that node keeps an entry, only
// the admin knows whether it suits the guest, so that causes a warning. name has the form "pci/gpu" or "directory/media".
func CheckUsers(ctx context.Context, s *reconcile.Session, name string, allowed []string, step reconcile.Step) error {
	after := entriesAfter(step)
	changed := nodesOf(lists.Filter(parseEntries(step.Have["map"]), func(e entry) bool {
		kept := storedAt(after, e)
		return kept == nil || kept["id"] != e["id"]
	}))
	if len(changed) == 0 {
		return nil
	}
	lost := lists.SortedSet(lists.Without(changed, nodesOf(after)...))
	changesHA := forecast.Of(s.Target).ChangesHA()
	return s.CheckUsersInSite(ctx, "the mapping on "+strings.Join(lost, ", "), allowed, func(site *guest.Site, g guest.Guest) bool {
		if !slices.ContainsFunc(slices.Concat(g.Mapped, g.PendingMapped), func(d guest.Device) bool { return d.Mapping == name }) {
			return false
		}
		needed := site.StartNodes(g)
		doubtful := lists.Common(changed, needed)
		if changesHA { // only the run knows where HA may restart the guest
			needed = []string{g.Node}
			doubtful = changed
		}
		if step.Want.Absent || lists.Overlap(needed, lost) {
			return true
		}
		for _, node := range doubtful {
			s.Target.Warn(node, fmt.Sprintf(
				"the mapping %s loses a device or directory on this node, so guest %d may get another one, or fail to start here", name, g.ID))
		}
		return false
	})
}

// withBlocks adds the entries to imported tasks.
func withBlocks(_ *reconcile.Session, all object.Objects, tasks []object.Declared) []object.Declared {
	for i, task := range tasks {
		for _, e := range parseEntries(all[task.Name]["map"]) {
			b := &object.Block{}
			for _, name := range []string{"node", "path", "id", "subsystem-id", "iommugroup", "description"} {
				value := cty.StringVal(e[name])
				if n, err := strconv.ParseInt(e[name], 10, 64); err == nil && name == "iommugroup" {
					value = cty.NumberIntVal(n)
				}
				if e[name] != "" {
					b.Args = append(b.Args, object.Arg{Name: arguments[name], Value: value})
				}
			}
			tasks[i].Args = append(tasks[i].Args, object.Arg{Name: "map", Block: b})
		}
	}
	return tasks
}
