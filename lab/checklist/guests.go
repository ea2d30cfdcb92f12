package checklist

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/guest"
)

const (
	vm = "VM"
	ct = "CT"
)

type localGuest struct {
	*guest.Config
	kind    string
	id      int
	running bool
}

func (g localGuest) String() string { return fmt.Sprintf("%s %d", g.kind, g.id) }

func (r *run) localGuests() []localGuest {
	var out []localGuest
	node := r.Cluster.Name()
	for kind, dir := range map[string]string{vm: "qemu-server", ct: "lxc"} {
		for _, file := range r.files("/etc/pve/nodes/"+node+"/"+dir, ".conf") {
			if id, err := strconv.Atoi(strings.TrimSuffix(path.Base(file), ".conf")); err == nil {
				out = append(out, localGuest{guest.ParseConfig(r.read(file)), kind, id, slices.Contains(r.Guests.Where(id), node)})
			}
		}
	}
	slices.SortFunc(out, func(a, b localGuest) int { return a.id - b.id })
	return out
}

func (r *run) guests(all []localGuest) {
	running := 0
	var verbose, cgroupKeys []string
	for _, g := range all {
		if g.running {
			running++
		}
		if len(strings.Join(g.Description, "\n")) > 8<<10 {
			verbose = append(verbose, g.String())
		}
		if slices.ContainsFunc(slices.Collect(maps.Keys(g.Values)), func(key string) bool { return strings.HasPrefix(key, "lxc.cgroup.") }) {
			cgroupKeys = append(cgroupKeys, g.String())
		}
	}
	r.logIf(running > 0, warn, "%d running guest(s) detected", running)
	r.logIf(running == 0, pass, "no running guest detected.")
	libraries := r.read("/proc/" + strings.TrimSpace(r.read("/run/lxcfs.pid")) + "/maps")
	r.logIf(r.upgraded && strings.Contains(libraries, "/libfuse.so.2"), warn, "systems seems to be upgraded but LXCFS is still running with FUSE 2")
	for _, g := range all {
		r.bridgeMTU(g)
	}
	r.logIf(verbose != nil, warn, "Guest config description of the following virtual-guests too long:\n    %s", strings.Join(verbose, ", "))
	if r.legacyCgroups() {
		r.logIf(cgroupKeys != nil, notice, "Found legacy 'lxc.cgroup' keys")
	} else {
		r.logIf(cgroupKeys != nil, warn, "The following CTs have 'lxc.cgroup' keys configured:\n    %s", strings.Join(cgroupKeys, ", "))
	}
	r.machineVersions(all)
}

func (r *run) bridgeMTU(g localGuest) {
	for _, key := range slices.Sorted(maps.Keys(g.Values)) {
		card := g.Values[key]
		if !strings.HasPrefix(key, "net") || !strings.HasPrefix(card, "virtio") || strings.Contains(card, ",mtu=") {
			continue
		}
		for _, i := range r.m.Interfaces() {
			r.logIf(listed(card, "bridge="+i.Name) && i.MTU != 0 && i.MTU != 1500, notice, "network interface %s of vm %d will have its mtu forced to %d", key, g.id, i.MTU)
		}
	}
}

var oldMachine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`pc-(i440fx-|q35-)?[0-5]\.\d`)
})

// outdated reports whether a machine's version is below 6.0. Windows without a version is pinned to 5.1, unless QEMU 9.1 or later created it.
func outdated(values map[string]string, key string) bool {
	name := cmp.Or(values[key], values["machine"])
	if strings.Contains(name, ".") {
		return oldMachine().MatchString(name)
	}
	return strings.HasPrefix(values["ostype"], "w") && !recentlyCreated().MatchString(values["meta"])
}

var recentlyCreated = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`creation-qemu=(9\.[1-9]|\d\d)`)
})

func (r *run) machineVersions(all []localGuest) {
	var configured, hibernated []string
	snapshots := map[bool][]string{} // by whether they hold RAM
	for _, g := range all {
		id := strconv.Itoa(g.id)
		if outdated(g.Values, "machine") {
			configured = append(configured, id)
		}
		if g.Values["vmstate"] != "" && outdated(g.Values, "runningmachine") {
			hibernated = append(hibernated, id)
		}
		names := map[bool][]string{}
		for _, name := range slices.Sorted(maps.Keys(g.Snapshots)) {
			if s := g.Snapshots[name]; outdated(s, "runningmachine") {
				live := s["vmstate"] != ""
				names[live] = append(names[live], name)
			}
		}
		for live, list := range names {
			snapshots[live] = append(snapshots[live], id+": "+strings.Join(list, ","))
		}
	}
	r.logIf(len(configured)+len(hibernated)+len(snapshots) > 0, notice, "QEMU machine versions older than 6.0 are expected to be dropped")
	report := func(what string, list []string, separator string) {
		r.logIf(list != nil, warn, "VMs with the following IDs %s:\n\t%s", what, strings.Join(list, separator))
	}
	report("have an old machine version configured", configured, ",")
	report("are hibernated with an old machine version", hibernated, ",")
	report("have live snapshots with an old machine version", snapshots[true], "; ")
	report("have snapshots with an old machine version configured", snapshots[false], "; ")
}

func (r *run) legacyCgroups() bool {
	return strings.Contains(r.read("/proc/cmdline"), "systemd.unified_cgroup_hierarchy=0")
}

// cgroups examines the running containers, then the stopped ones, until one is too old.
func (r *run) cgroups(all []localGuest) {
	r.logIf(r.legacyCgroups(), fail, "System explicitly configured for legacy hybrid cgroup hierarchy.")
	for _, running := range []bool{true, false} {
		for _, g := range all {
			if g.kind != ct || g.running != running {
				continue
			}
			r.logIf(g.Values["ostype"] == "", warn, "Found CT (%d) without 'ostype' set!", g.id)
			if r.Guests.NeedsCgroupV1(g.id) {
				r.log(fail, "Found at least one CT (%d) which does not support running in a unified cgroup v2 layout\n    Skipping further CT compat checks.", g.id)
				return
			}
		}
	}
}
