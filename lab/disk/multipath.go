package disk

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	wwidsFile = "/etc/multipath/wwids"
	// firstMap is the device mapper's number of the first multipath map.
	firstMap = 200
)

// multipathd is the state of the daemon. It works as with find_multipaths strict.
type multipathd struct {
	loaded filter
	maps   []string // WWIDs
}

// filter is the wwid patterns of multipath's configuration, by section.
type filter map[string][]string

func (f filter) excludes(wwid string) bool {
	matches := func(pattern string) bool {
		ok, err := regexp.MatchString(pattern, wwid)
		return ok && err == nil
	}
	return slices.ContainsFunc(f["blacklist"], matches) && !slices.ContainsFunc(f["blacklist_exceptions"], matches)
}

func (f filter) print(p *machine.Proc) int {
	p.Println("defaults {\n\tfind_multipaths \"strict\"\n}")
	for _, section := range []string{"blacklist", "blacklist_exceptions"} {
		p.Println(section + " {")
		for _, pattern := range f[section] {
			p.Println("\twwid \"" + pattern + "\"")
		}
		p.Println("}")
	}
	return 0
}

// MultipathPackage is multipath-tools, for the disks that are paths to a LUN.
func (d *Disks) MultipathPackage() machine.Package {
	load := func(context.Context) error { d.reconfigure(); return nil }
	return machine.Package{
		Name: "multipath-tools", Version: "0.11.1-2", Description: "maintain multipath block device access",
		Programs: map[string]machine.Program{"/usr/sbin/multipath": d.multipath, "/usr/sbin/multipathd": d.multipathd},
		Units: []machine.Unit{{
			Name: "multipathd.service", Description: "Device-Mapper Multipath Device Controller", Command: "/sbin/multipathd -d -s",
			Enabled: true, OnStart: load, OnReload: load,
		}},
	}
}

// configured reads multipath.conf and conf.d, which need not exist.
func (d *Disks) configured() filter {
	files := []string{"/etc/multipath.conf"}
	more, _ := d.m.FS.ReadDir("/etc/multipath/conf.d")
	for _, entry := range more {
		if strings.HasSuffix(entry.Name, ".conf") {
			files = append(files, "/etc/multipath/conf.d/"+entry.Name)
		}
	}
	f, section := filter{}, ""
	for _, name := range files {
		text, _ := d.m.FS.ReadFile(name)
		for line := range strings.Lines(string(text)) {
			switch words := strings.Fields(line); {
			case len(words) != 2:
			case words[1] == "{" && words[0] != "device":
				section = words[0]
			case words[0] == "wwid":
				f[section] = append(f[section], strings.Trim(words[1], `"`))
			}
		}
	}
	return f
}

// reconfigure maps the LUNs that are known, allowed and not in use, and removes all other maps.
func (d *Disks) reconfigure() {
	f := d.configured()
	known, _ := d.m.FS.ReadFile(wwidsFile) // it need not exist
	d.mu.Lock()
	defer d.mu.Unlock()
	d.paths = multipathd{loaded: f}
	for _, one := range d.disks {
		wwid := one.spec.LUN
		if wwid == "" || one.gone || f.excludes(wwid) || d.busy(&one.block, one) != "" || slices.Contains(d.paths.maps, wwid) {
			continue
		}
		if strings.Contains(string(known), "/"+wwid+"/") {
			d.paths.maps = append(d.paths.maps, wwid)
		}
	}
}

// hasDriver reports whether dm_multipath is loaded. The lab keeps it only while the unit runs that loads it.
func (d *Disks) hasDriver() bool { return d.m.UnitActive("multipathd") }

func (d *Disks) multipath(_ context.Context, p *machine.Proc) int {
	switch args := p.Args(); {
	case slices.Equal(args, []string{"-t"}):
		return d.configured().print(p)
	case len(args) == 2 && args[0] == "-f":
		d.mu.Lock()
		defer d.mu.Unlock()
		d.paths.maps = slices.DeleteFunc(d.paths.maps, func(wwid string) bool { return wwid == args[1] })
		return 0
	case len(args) != 2 || args[0] != "-a":
		return p.Fail(1, "only -t, -f and -a are simulated")
	case !d.hasDriver():
		return p.Fail(1, "DM multipath kernel driver not loaded")
	case d.configured().excludes(args[1]):
		return 1
	}
	wwid := p.Args()[1]
	if d.list(wwid) != nil {
		p.Printf("failed adding '%s' to wwids file\n", wwid)
		return 1
	}
	p.Printf("wwid '%s' added\n", wwid)
	return 0
}

func (d *Disks) listed(wwid string) bool {
	known, _ := d.m.FS.ReadFile(wwidsFile) // it need not exist
	return strings.Contains(string(known), "/"+wwid+"/\n")
}

// list adds a WWID to those that the daemon maps.
func (d *Disks) list(wwid string) error {
	if d.listed(wwid) {
		return nil
	}
	known, _ := d.m.FS.ReadFile(wwidsFile)       // it need not exist
	_ = d.m.FS.MkdirAll("/etc/multipath", 0o700) // the write fails too
	return d.m.FS.WriteFile(wwidsFile, append(known, "/"+wwid+"/\n"...), 0o600)
}

// MapForProxmox is what Proxmox VE 9.3 does for the WWIDs that it manages, and with all for every LUN. It only adds, and logs
// each WWID that the blacklist excludes. The real one tries such a WWID again only after five minutes.
func (d *Disks) MapForProxmox(wwids []string, all bool) {
	const dropIn = "/etc/multipath/conf.d/pve-defaults.conf"
	if len(wwids) == 0 && !all {
		_ = d.m.FS.Remove(dropIn) // mostly there is none
		return
	}
	if _, err := d.m.FS.Stat(dropIn); err != nil {
		_ = d.m.FS.MkdirAll("/etc/multipath/conf.d", 0o755)                       // the next round tries again
		_ = d.m.FS.WriteFile(dropIn, []byte("# Managed by Proxmox VE.\n"), 0o644) // likewise
	}
	d.mu.Lock()
	for _, one := range d.disks {
		if all && one.spec.LUN != "" && !one.gone && !slices.Contains(wwids, one.spec.LUN) {
			wwids = append(wwids, one.spec.LUN)
		}
	}
	d.mu.Unlock()
	for _, wwid := range slices.DeleteFunc(wwids, d.listed) {
		if !d.hasDriver() || d.configured().excludes(wwid) || d.list(wwid) != nil {
			d.m.Log(machine.Entry{Ident: "pvestatd", Priority: 4, Text: "multipath cannot add the WWID " + wwid})
			continue
		}
		d.reconfigure()
	}
}

func (d *Disks) multipathd(_ context.Context, p *machine.Proc) int {
	command := strings.Join(p.Args(), " ")
	if !d.m.UnitActive("multipathd") {
		return 1
	}
	if command == "reconfigure" {
		d.reconfigure()
		p.Println("ok")
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if command == "show config" {
		return d.paths.loaded.print(p)
	}
	format, ok := strings.CutPrefix(command, "show paths raw format ")
	if !ok {
		return p.Fail(1, "only reconfigure, show config and show paths raw format are simulated")
	}
	for _, one := range d.disks {
		if one.gone || one.spec.LUN == "" || d.paths.loaded.excludes(one.spec.LUN) {
			continue
		}
		state, check := "undef", "undef"
		if slices.Contains(d.paths.maps, one.spec.LUN) {
			state, check = "active", "ready"
			if one.cut {
				state, check = "failed", "faulty"
			}
		}
		p.Println(strings.NewReplacer("%w", one.spec.LUN, "%d", one.name, "%t", state, "%T", check).Replace(format))
	}
	return 0
}

// dmsetup lists the UUIDs of the mappings.
func (d *Disks) dmsetup(_ context.Context, p *machine.Proc) int {
	if strings.Join(p.Args(), " ") != "info -c --noheadings -o uuid" {
		return p.Fail(1, "only info -c --noheadings -o uuid is simulated")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.sortedGroups() {
		for _, v := range g.volumes {
			p.Println("LVM-" + strings.ReplaceAll(g.uuid+v.uuid, "-", ""))
		}
	}
	for _, wwid := range d.paths.maps {
		p.Println("mpath-" + wwid)
	}
	return 0
}

// CutPath fails a path, and returns how to restore it. name is its disk, or a WWID for the first path that still works;
// "" takes any LUN.
func (d *Disks) CutPath(name string) (restore func() error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range d.disks {
		named := name == "" || name == one.name || name == one.spec.LUN
		if !named || one.spec.LUN == "" || one.gone || one.cut {
			continue
		}
		one.cut = true
		return func() error {
			d.mu.Lock()
			defer d.mu.Unlock()
			one.cut = false
			return nil
		}, nil
	}
	return nil, fmt.Errorf("%s has no working path %q to a LUN", d.m.Name(), name)
}
