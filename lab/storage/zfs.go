package storage

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/machine"
)

// poolSize is the size of every pool, of which poolUsed is in use.
const (
	poolSize = 966367641600
	poolUsed = 10737418240
)

// PoolTroubles are what can be wrong with a ZFS pool.
var PoolTroubles = []string{"degraded", "resilvering", "attaching", "suspended", "errors", "damaged", "full"}

// PoolTrouble changes what is wrong with a pool of a node, and returns how to undo it: a disk is gone (degraded) or being replaced
// (resilvering), a disk has had errors that were repaired (errors) or not (damaged), or there is hardly any room (full).
// A pool that resilvers a further disk (attaching) is ONLINE; one without any disk is suspended.
func (w *World) PoolTrouble(node, pool, what string) (undo func(), err error) {
	n := w.node(node)
	if n == nil || !slices.ContainsFunc(n.datasets(), func(dataset string) bool { return poolOf(dataset) == pool }) {
		return nil, fmt.Errorf("%s has no ZFS pool %q", node, pool)
	}
	if !slices.Contains(PoolTroubles, what) {
		return nil, fmt.Errorf("unknown problem %q: use one of %s", what, strings.Join(PoolTroubles, ", "))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if n.ailing == nil {
		n.ailing = map[string]string{}
	}
	n.ailing[pool] = what
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(n.ailing, pool)
	}, nil
}

// ails is what is wrong with a pool.
func (n *Node) ails(pool string) string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.ailing[pool]
}

// poolNames are the node's pools, each once.
func (n *Node) poolNames() []string {
	return slices.Compact(slices.Sorted(slices.Values(lists.Map(n.datasets(), poolOf))))
}

// zpool is the program of that name, as far as it lists and tells how pools are.
func (n *Node) zpool(_ context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) > 0 && (args[0] == "get" || args[0] == "upgrade") {
		return n.zpoolFeatures(p)
	}
	const others = "add attach checkpoint clear create destroy detach events export history import initialize iostat " +
		"labelclear offline online reguid remove reopen replace resilver scrub set split sync trim version wait"
	if len(args) > 0 && slices.Contains(strings.Fields(others), args[0]) {
		return p.Fail(2, "%s is not simulated", args[0])
	}
	if len(args) == 0 || args[0] != "list" && args[0] != "status" {
		return p.Fail(2, "unrecognized command")
	}
	o, wanted := poolOptions(args[1:])
	n.importPools()
	pools := n.poolNames()
	for _, name := range wanted {
		if !slices.Contains(pools, name) {
			return p.Fail(1, "cannot open '%s': no such pool", name)
		}
	}
	if len(wanted) > 0 {
		pools = wanted
	}
	if len(pools) == 0 {
		if !o.plain {
			p.Println("no pools available")
		}
		return 0
	}
	if args[0] == "status" {
		for i, name := range pools {
			if i > 0 {
				p.Println("")
			}
			n.poolStatus(p, name, o)
		}
		return 0
	}
	return n.listPools(p, o, pools)
}

// poolFlags are the options of zpool that change what it prints.
type poolFlags struct {
	plain, exact bool
	resolved     bool
	columns      []string
}

func poolOptions(args []string) (o poolFlags, rest []string) {
	o.columns = []string{"name", "size", "alloc", "free", "ckpoint", "expandsz", "frag", "cap", "dedup", "health", "altroot"}
	for i := 0; i < len(args); i++ {
		letters, isOption := strings.CutPrefix(args[i], "-")
		if !isOption {
			rest = append(rest, args[i])
			continue
		}
		o.plain, o.exact = o.plain || strings.Contains(letters, "H"), o.exact || strings.Contains(letters, "p")
		o.resolved = o.resolved || strings.Contains(letters, "L")
		if strings.HasSuffix(letters, "o") && i+1 < len(args) {
			i++
			o.columns = strings.Split(args[i], ",")
		}
	}
	return o, rest
}

// poolColumns are the long names of zpool list's columns and their headings.
var poolColumns = map[string]string{
	"allocated": "alloc", "checkpoint": "ckpoint", "expandsize": "expandsz", "fragmentation": "frag", "capacity": "cap", "dedupratio": "dedup",
}

func (n *Node) listPools(p *machine.Proc, o poolFlags, pools []string) int {
	rows := [][]string{}
	if !o.plain {
		var header []string
		for _, c := range o.columns {
			header = append(header, strings.ToUpper(cmp.Or(poolColumns[c], c)))
		}
		rows = append(rows, header)
	}
	for _, name := range pools {
		what, used := n.ails(name), int64(poolUsed)
		if what == "full" {
			used = poolSize / 100 * 97
		}
		health := "ONLINE"
		if what == "degraded" || what == "resilvering" {
			health = "DEGRADED"
		}
		if what == "suspended" {
			health = "SUSPENDED"
		}
		amount := func(bytes int64) string {
			if o.exact {
				return strconv.FormatInt(bytes, 10)
			}
			return strconv.FormatInt(bytes>>30, 10) + "G"
		}
		percent, times := "%", "x"
		if o.exact {
			percent, times = "", ""
		}
		values := map[string]string{
			"name": name, "size": amount(poolSize), "alloc": amount(used), "free": amount(poolSize - used), "ckpoint": "-", "expandsz": "-", "frag": "0" + percent,
			"cap": strconv.FormatInt(used*100/poolSize, 10) + percent, "dedup": "1.00" + times, "health": health,
			"altroot": "-", "readonly": "off",
		}
		var row []string
		for _, c := range o.columns {
			value, ok := values[cmp.Or(poolColumns[c], c)]
			if !ok {
				return p.Fail(2, "bad property list: invalid property '%s'", c)
			}
			row = append(row, value)
		}
		rows = append(rows, row)
	}
	for _, row := range rows {
		if o.plain {
			p.Println(strings.Join(row, "\t"))
			continue
		}
		var line strings.Builder
		for i, value := range row {
			fmt.Fprintf(&line, "%-*s", max(len(value), len(rows[0][i]), 6)+2, value)
		}
		p.Println(strings.TrimRight(line.String(), " "))
	}
	return 0
}

// poolStatus is what zpool status prints of a pool. One that was not created on disks is a mirror of two.
func (n *Node) poolStatus(p *machine.Proc, pool string, o poolFlags) {
	state, scan, why, errors := "ONLINE", "scrub repaired 0B in 00:10:12 with 0 errors on "+p.Machine.Now().Add(-72*time.Hour).Format(time.ANSIC), "", "No known data errors"
	disks := [][4]string{{"ata-LAB-SSD_" + pool + "1-part3", "ONLINE", "0"}, {"ata-LAB-SSD_" + pool + "2-part3", "ONLINE", "0"}}
	switch n.ails(pool) {
	case "degraded":
		state, why = "DEGRADED", "One or more devices could not be used because the label is missing or\n\tinvalid.  Sufficient replicas exist for the pool to continue\n\tfunctioning in a degraded state."
		disks[1] = [4]string{"7318465093012345678", "UNAVAIL", "0", "  was /dev/disk/by-id/" + disks[1][0]}
	case "suspended":
		state, why = "SUSPENDED", "One or more devices are faulted in response to IO failures."
		disks[0][1], disks[1][1] = "REMOVED", "REMOVED"
	case "resilvering", "attaching":
		state, why = "DEGRADED", "One or more devices is currently being resilvered.  The pool will\n\tcontinue to function, possibly in a degraded state."
		scan = "resilver in progress since " + p.Machine.Now().Add(-time.Hour).Format(time.ANSIC) + "\n\t5.1G scanned at 41.1M/s, 4.0G issued at 27.8M/s, 10G total\n\t4.0G resilvered, 40.11% done, 00:03:31 to go"
		disks[1][3] = "  (resilvering)"
		if n.ails(pool) == "attaching" {
			state = "ONLINE"
		}
	case "errors":
		why = "One or more devices has experienced an unrecoverable error.  An\n\tattempt was made to correct the error.  Applications are unaffected."
		disks[1][2] = "3"
	case "damaged":
		why, errors = "One or more devices has experienced an error resulting in data\n\tcorruption.  Applications may be affected.", "1 data errors, use '-v' for a list"
		disks[0][2], disks[1][2] = "2", "2"
	}
	p.Printf("  pool: %s\n state: %s\n", pool, state)
	if why != "" {
		p.Printf("status: %s\n", why)
	}
	p.Printf("  scan: %s\nconfig:\n\n\t%-36s%-9s%5s %5s %5s\n", scan, "NAME", "STATE", "READ", "WRITE", "CKSUM")
	row := func(name, state, sums, note string) {
		p.Printf("\t%-35s %-9s%5s %5s %5s%s\n", name, state, "0", "0", sums, note)
	}
	state = strings.Replace(state, "SUSPENDED", "UNAVAIL", 1)
	row(pool, state, "0", "")
	if layout, ok := n.layouts()[pool]; ok {
		for i, device := range layout {
			if !o.resolved {
				device = lastingName(p, device)
			}
			if i == len(layout)-1 { // the last disk has the trouble
				row(device, disks[1][1], disks[1][2], "")
			} else {
				row(device, "ONLINE", "0", "")
			}
		}
	} else {
		row("  mirror-0", state, "0", "")
		for _, d := range disks {
			row("    "+d[0], d[1], d[2], d[3])
		}
	}
	p.Printf("\nerrors: %s\n", errors)
}

// lastingName replaces the first partition of a disk by the name that Proxmox VE has given to zpool create.
func lastingName(p *machine.Proc, row string) string {
	indent, partition, _ := strings.Cut(row, "/dev/")
	links, _ := p.View().ReadDir("/dev/disk/by-id") // without them the name stays
	for _, link := range links {
		if disk := path.Base(link.Target); partition == disk+"1" || partition == disk+"p1" {
			return indent + link.Name
		}
	}
	return row
}

// names are the pools and data sets with those above them.
func (n *Node) names() []string {
	var out []string
	for _, dataset := range n.datasets() {
		for i, c := range dataset {
			if c == '/' {
				out = append(out, dataset[:i])
			}
		}
		out = append(out, dataset)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
