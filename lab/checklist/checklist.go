// Package checklist simulates pve8to9 and the migration scripts that it recommends. Findings follow from the node's files and state.
// Messages have the real line format and the words that identify them, without the explanations.
//
// The real program's blind spots are kept: it exits 0 whatever it finds, reads no .sources file, sees only the guests that are on the
// node, never lacks space for metrics, asks dkms for a kernel that does not exist, and stops at the first outdated container.
package checklist

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/storage"
)

// Node is what the programs examine.
type Node struct {
	Cluster *cluster.Node
	Guests  *guest.World
	Storage *storage.World
}

// Install puts the programs on a node.
func Install(n Node) {
	const migrations = "/usr/share/pve-manager/migrations/"
	m := n.Cluster.Machine()
	m.Register("/usr/bin/pve8to9", n.program((*run).checklist))
	m.Register(migrations+"pve-lvm-disable-autoactivation", n.program((*run).disableAutoactivation))
	m.Register(migrations+"pve-rbd-storage-configure-keyring", n.program((*run).configureKeyrings))
}

// run is one execution of a program.
type run struct {
	Node
	p        *machine.Proc
	m        *machine.Machine
	upgraded bool
	counts   map[level]int
}

func (n Node) program(main func(*run, context.Context) int) machine.Program {
	return func(ctx context.Context, p *machine.Proc) int {
		switch {
		case p.Machine.Sleep(ctx, pvetool.PerlStart) != nil:
			return pvetool.ExitKilled
		case p.UID != 0:
			return pvetool.Die(p, 255, "please run as root")
		case !n.Cluster.Mounted():
			return pvetool.Die(p, 255, "ipcc_send_rec[1] failed: Connection refused")
		}
		r := &run{Node: n, p: p, m: p.Machine, counts: map[level]int{}}
		r.upgraded = r.hasVersion("proxmox-ve", "9")
		return main(r, ctx)
	}
}

func (r *run) checklist(ctx context.Context) int {
	o, err := pvetool.Parse(r.p.Args(), map[string]pvetool.Option{"full": {Kind: pvetool.Bool}})
	if err != nil {
		return pvetool.Usage(r.p, err, "pve8to9  [OPTIONS]")
	}
	r.p.Printf("= CHECKING VERSION INFORMATION FOR PVE PACKAGES =\n\n")
	r.packages()
	r.heading("CHECKING CLUSTER HEALTH/SETTINGS")
	r.corosync()
	r.heading("CHECKING HYPER-CONVERGED CEPH STATUS")
	r.ceph(ctx)
	r.heading("CHECKING CONFIGURED STORAGES")
	guests := r.localGuests()
	active := r.storages(ctx, guests)
	r.heading("VIRTUAL GUEST CHECKS")
	r.guests(guests)
	r.heading("MISCELLANEOUS CHECKS")
	r.system(ctx)
	r.legacySettings()
	r.repositories()
	r.bootLoader(ctx)
	r.drivers(ctx)
	r.lvm(active)
	r.log(pass, "Enough free disk space for increased RRD metric granularity")
	r.microcode()
	r.recorded()
	if o.Is("full") {
		r.cgroups(guests)
	} else {
		r.log(skip, "NOTE: Expensive checks not performed without '--full'")
	}
	if ctx.Err() != nil {
		return pvetool.ExitKilled
	}
	r.summary()
	return 0
}

// RecordedFile holds messages whose causes the lab cannot have, one "LEVEL: text" a line. pve8to9 repeats them until the node is upgraded.
const RecordedFile = "/var/lib/pve8to9.recorded"

func (r *run) recorded() {
	for line := range strings.Lines(r.read(RecordedFile)) {
		severity, text, ok := strings.Cut(strings.TrimSpace(line), ": ")
		r.logIf(ok && !r.upgraded, level(severity), "%s", text)
	}
}

type level string

const (
	pass   level = "PASS"
	info   level = "INFO"
	skip   level = "SKIP"
	notice level = "NOTICE"
	warn   level = "WARN"
	fail   level = "FAIL"
)

// Colours are written without a terminal too. The reset follows the line break, so it starts the next line.
var colours = map[level]string{pass: "\x1b[32m", notice: "\x1b[1m", warn: "\x1b[33m", fail: "\x1b[1;31m"}

const reset = "\x1b[0m"

func (r *run) log(l level, format string, args ...any) {
	r.counts[l]++
	r.p.Printf("%s%s: %s\n%s", colours[l], l, fmt.Sprintf(format, args...), reset)
}

func (r *run) logIf(found bool, l level, format string, args ...any) {
	if found {
		r.log(l, format, args...)
	}
}

func (r *run) heading(title string) { r.p.Printf("\n= %s =\n\n", title) }

func (r *run) summary() {
	r.heading("SUMMARY")
	c := r.counts
	r.p.Printf("TOTAL:    %d\n", c[pass]+c[skip]+c[notice]+c[warn]+c[fail])
	count := func(title string, l level) {
		line := fmt.Sprintf("%-10s%d\n", title, c[l])
		if c[l] > 0 && l != skip {
			line = colours[l] + line + reset
		}
		r.p.Printf("%s", line)
	}
	count("PASSED:", pass)
	count("SKIPPED:", skip)
	count("WARNINGS:", warn)
	count("FAILURES:", fail)
	if c[warn]+c[fail] > 0 {
		r.p.Printf("%s\nATTENTION: Please check the output\n%s", colours[warn], reset)
	}
}

// read returns a file's text. A missing file is empty.
func (r *run) read(path string) string {
	text, _ := r.p.View().ReadFile(path)
	return string(text)
}

func (r *run) exists(path string) bool {
	_, err := r.p.View().Stat(path)
	return err == nil
}

// files lists the paths in a folder that end with suffix. A missing folder is empty.
func (r *run) files(dir, suffix string) []string {
	entries, _ := r.p.View().ReadDir(dir)
	var out []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			out = append(out, dir+"/"+e.Name)
		}
	}
	return out
}

func (r *run) installed(name string) bool {
	_, ok := r.m.Installed(name)
	return ok
}

func (r *run) hasVersion(name, least string) bool {
	p, ok := r.m.Installed(name)
	return ok && machine.CompareVersions(p.Version, least) >= 0
}
