package storage

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

const (
	multipathGate = "set up multipath"
	multipathConf = "/etc/multipath/conf.d/pxrun.conf"
	exceptions    = "blacklist_exceptions"
	// Proxmox VE 9.3 writes proxmoxDropIn while it manages multipath on a node (pve-storage, Multipath/Generator.pm).
	proxmoxDropIn = "/etc/multipath/conf.d/pve-defaults.conf"
	proxmoxLUNs   = "/etc/pve/multipath.cfg"
)

// multipathProbe asks the daemon only if it runs: a question would start it through its socket.
var multipathProbe = diskProbe(
	readIf("file", "[ -e "+multipathConf+" ]", "cat "+multipathConf),
	readIf("drop-in", "[ -e "+proxmoxDropIn+" ]", "echo present"),
	readIf("entries", "[ -e "+proxmoxLUNs+" ]", "cat "+proxmoxLUNs),
	readIf("storages", "[ -e "+string(pve.StorageFile)+" ]", "cat "+string(pve.StorageFile)),
	readIf("configuration", "command -v multipath >/dev/null", "multipath -t"),
	readIf("loaded", "systemctl is-active --quiet multipathd", "multipathd show config"),
	readIf("paths", "systemctl is-active --quiet multipathd", `multipathd show paths raw format "%w|%t|%T"`),
	frame.Read{Name: "unit", Seconds: readSeconds, Command: "systemctl show -p Id,LoadState,ActiveState,UnitFileState multipathd.service"},
	frame.Read{Name: "maps", Seconds: readSeconds, Command: "dmsetup info -c --noheadings -o uuid"},
)

func readIf(name, condition, command string) frame.Read {
	return frame.Read{Name: name, Seconds: readSeconds, Command: fmt.Sprintf("sh -c 'if %s; then %s; fi'", condition, command)}
}

// proxmoxManages reports whether Proxmox VE maps LUNs on the node, or will once multipath-tools is installed and the earlier
// tasks have run. It fails for each LUN that a blacklist excludes.
func (n *nodeDisks) proxmoxManages(earlier forecast.Earlier) bool {
	storages := storage.ParseStorages([]byte(n.answers["storages"]))
	for c, next := range forecast.Each[forecast.Storage](earlier) {
		was, _ := config.FindSection(storages, next.ID)
		storages = slices.DeleteFunc(storages, func(s config.Section) bool { return s.ID == next.ID })
		if c.Action != module.Delete {
			storages = append(storages, config.Section{ID: next.ID, Values: next.Options.Over(was.Values)})
		}
	}
	entries, _ := config.ParseSections([]byte(n.answers["entries"]))
	return n.answers["drop-in"] != "" ||
		slices.ContainsFunc(entries, func(s config.Section) bool { return storage.DefinedOn(s, n.Host) }) ||
		slices.ContainsFunc(storages, func(s config.Section) bool { return s.Is("managed-multipath") && storage.EnabledOn(s, n.Host) })
}

// multipathSetup is a task on its node.
type multipathSetup struct {
	multipathArgs
	// shared says that Proxmox VE manages multipath there too.
	shared bool
}

// file excludes every disk but those with the WWIDs, unless Proxmox VE may need others.
func (a multipathSetup) file() string {
	var b strings.Builder
	b.WriteString("# Written by pxrun. Put your own settings in /etc/multipath.conf.\n")
	if !a.shared {
		b.WriteString("blacklist {\n\twwid \".*\"\n}\n")
	}
	b.WriteString(exceptions + " {\n")
	for _, wwid := range slices.Sorted(slices.Values(a.WWIDs)) {
		b.WriteString("\twwid \"" + exactly(wwid) + "\"\n")
	}
	return b.String() + "}\n"
}

// exactly is the regular expression for one WWID.
func exactly(wwid string) string { return "^" + strings.ReplaceAll(wwid, ".", "[.]") + "$" }

// patterns are the wwid expressions in a section of a configuration, as multipath prints it.
func patterns(configuration, section string) []string {
	_, text, _ := strings.Cut("\n"+configuration, "\n"+section+" {")
	text, _, _ = strings.Cut(text, "\n}")
	var out []string
	for line := range strings.Lines(text) {
		if pattern, ok := strings.CutPrefix(strings.TrimSpace(line), "wwid "); ok {
			out = append(out, strings.Trim(pattern, `"`))
		}
	}
	return out
}

// multipathLacks lists how the running daemon differs from a task.
func (n *nodeDisks) multipathLacks(a multipathSetup) []string {
	unit := pve.ParseUnits([]byte(n.answers["unit"]))["multipathd"]
	if !unit.Running() || unit.Enabled != "enabled" {
		return []string{"multipathd is not running or not enabled"}
	}
	loaded := n.answers["loaded"]
	unloaded := func(wwid string) bool { return !slices.Contains(patterns(loaded, exceptions), exactly(wwid)) }
	if !a.shared && !slices.Contains(patterns(loaded, "blacklist"), ".*") || slices.ContainsFunc(a.WWIDs, unloaded) {
		return []string{"multipathd has not loaded " + multipathConf}
	}
	active := map[string]int{}
	for _, p := range n.rows("paths", 3) {
		if p[1] == "active" && (p[2] == "ready" || p[2] == "ghost") { // a ghost is a healthy path to a standby controller
			active[p[0]]++
		}
	}
	var out []string
	for _, wwid := range a.WWIDs {
		if active[wwid] < a.Paths {
			out = append(out, fmt.Sprintf("%s has %d of %d active paths", wwid, active[wwid], a.Paths))
		}
	}
	return out
}

// pathsTo are the disks with a WWID. A WWID of the NAA type is a 3 and the WWN; udev names a link after any other.
func (n *nodeDisks) pathsTo(wwid string) []*ceph.Disk {
	var out []*ceph.Disk
	for i := range n.Disks {
		d := &n.Disks[i]
		linked := func(bus string) bool { return holds(d, n.Links[blockdev.ByID+bus+wwid]) }
		if wwn := n.device(d).WWN; wwn != "" && "3"+strings.TrimPrefix(wwn, "0x") == wwid || slices.ContainsFunc([]string{"scsi-", "ata-", "nvme-"}, linked) {
			out = append(out, d)
		}
	}
	return out
}

var findMultipaths = lazy.Compile(`(?m)^\s*find_multipaths\s+"?(\w+)`)

// multipathRefusals protects the disks that must not be claimed, and the maps that must not be lost. mayAppear lets a LUN be missing.
func (n *nodeDisks) multipathRefusals(a multipathSetup, mayAppear bool) module.Refusals {
	var out module.Refusals
	refuse := func(saw, want, look, fix string) {
		out.Add(&module.Refusal{Host: n.Host, Gate: multipathGate, Saw: saw, Want: want, Look: look, Fix: fix})
	}
	const look = "lsblk -o +TRAN,WWN"
	mapped := n.multipathMaps()
	for _, wwid := range a.WWIDs {
		if slices.Contains(mapped, wwid) {
			continue
		}
		paths := n.pathsTo(wwid)
		if len(paths) == 0 && !mayAppear {
			refuse("the node has no disk with the WWID "+wwid, "a LUN that the node is logged in to", "iscsiadm -m session; "+look,
				"correct the WWID, or put a storage task of type iscsi before this one")
		}
		for _, d := range paths {
			switch bus, held := n.device(d).Transport, holders(d); {
			case bus != "iscsi":
				refuse(fmt.Sprintf("%s is %s (%s), attached by %s", wwid, d.Path, d.Describe(), cmp.Or(bus, "an unknown bus")),
					"an iSCSI LUN", look, "remove it from wwids")
			case len(held) > 0:
				refuse(fmt.Sprintf("%s is used over the single path %s: %s", wwid, d.Path, strings.Join(held, "; ")),
					"a LUN that is not in use", look, "migrate the guests that use the LUN to another node, then unmount the LUN or deactivate its volumes")
			}
		}
	}
	if m := findMultipaths.FindStringSubmatch(n.answers["configuration"]); a.shared && m != nil && m[1] != "strict" {
		refuse("Proxmox VE manages multipath on the node, so pxrun cannot blacklist other disks, and find_multipaths is "+m[1],
			"a multipathd that maps only listed WWIDs", "multipath -t", "change that setting to strict in /etc/multipath.conf")
	}
	for _, wwid := range mapped {
		if !a.shared && !slices.Contains(a.WWIDs, wwid) && !n.exceptedElsewhere(wwid) {
			refuse("the node has a multipath device for "+wwid+", which the blacklist would remove", "all LUNs of the node in wwids",
				"multipath -ll", "add this WWID to wwids; if the device is not needed: multipath -f "+wwid)
		}
	}
	return out
}

// multipathMaps are the WWIDs that the kernel has a multipath device for.
func (n *nodeDisks) multipathMaps() []string {
	var out []string
	for uuid := range strings.FieldsSeq(n.answers["maps"]) {
		if wwid, ok := strings.CutPrefix(uuid, "mpath-"); ok {
			out = append(out, wwid)
		}
	}
	return out
}

// exceptedElsewhere reports whether another file than pxrun's excepts a WWID from the blacklist.
func (n *nodeDisks) exceptedElsewhere(wwid string) bool {
	all := patterns(n.answers["configuration"], exceptions)
	for _, own := range patterns(n.answers["file"], exceptions) {
		if i := slices.Index(all, own); i >= 0 {
			all = slices.Delete(all, i, i+1)
		}
	}
	return slices.ContainsFunc(all, func(pattern string) bool {
		pattern, inverted := strings.CutPrefix(pattern, "!")
		re, err := regexp.CompilePOSIX(pattern)
		return err == nil && re.MatchString(wwid) != inverted
	})
}
