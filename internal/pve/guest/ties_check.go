package guest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

// ties checks what the guest's options ask of the target. For a guest that does not run, only what binds it to its node
// is a reason; the rest are notes.
func (d *decision) ties() {
	for _, t := range d.g.Ties {
		own := strconv.Itoa(d.g.ID) + ":" + t.Option
		if slices.Contains(d.o.Ignore, t.Option) || slices.Contains(d.o.Ignore, own) || d.o.Returning && t.need < needPath {
			continue
		}
		r := d.check(t)
		switch {
		case r.Saw == "":
		case t.need == needUnknown && t.what == newOption && d.g.Kind == VM: // A failed live migration leaves it running.
			d.note(r.Code, r.Saw)
		case d.running || t.need == needOwnDevice || t.need == needOwnFolder:
			r.Look, r.Override = d.show(), permit.List("ignore_options", own)
			r.Ignorable = true
			d.m.Reasons = append(d.m.Reasons, r)
		case t.need != needStop:
			d.note(r.Code, r.Saw)
		}
	}
}

// check says why a tie keeps the guest from the target; the zero Reason if it does not.
func (d *decision) check(t Tie) Reason {
	switch t.need {
	case needUnknown:
		return Reason{
			Code: UnknownOption, Saw: "pxrun cannot determine whether the guest's option " + t.Option + " works on another node",
			Want: "options that are known to work on another node", Fix: "check that the option works on the other nodes",
		}
	case needOwnDevice:
		return Reason{
			Code: LocalDevice, Saw: fmt.Sprintf("it uses local devices: %s (%s)", t.Option, t.what),
			Want: "no local devices", Fix: "remove the device from the guest's config",
		}
	case needOwnFolder:
		return Reason{
			Code: LocalPath, Saw: fmt.Sprintf("%s uses the local path %s", t.Option, t.what),
			Want: "a storage volume", Fix: "use a storage volume, or set shared=1 if all nodes have the same data at this path",
		}
	case needStop:
		return Reason{Code: LocalDevice, Saw: t.what, Want: "hardware that supports live migration", Fix: "change " + t.Option + " and restart the guest"}
	default:
	}
	lacks := d.lacks(t)
	if lacks == "" {
		return Reason{}
	}
	to := d.s.Nodes[d.to]
	isShared := t.need == needPathIfHere && t.Option != "lxc.mount.entry" // shared=1 declares that all nodes have the path
	return Reason{
		Code: TargetLacks, Saw: fmt.Sprintf("%s %s, which the guest's option %s needs", d.to, lacks, t.Option),
		Want: "a node that supports the guest's options", Fix: "add the missing resource to the target node, or change the option",
		MayPass: isShared || to != nil && (to.FilesErr != nil || t.need == needInterface && to.mayConfigure(t.what)),
	}
}

// lacks says what the target is without: "has no /dev/dri". A node that was not asked lacks nothing but storages.
func (d *decision) lacks(t Tie) string {
	if storage := t.storage(); storage != "" {
		s, there := d.section(storage)
		if there && t.need == needStorage && !d.shared(s) {
			storage = d.o.storage(storage)
			s, there = d.section(storage)
		}
		if !there || s.Is("disable") || !d.there(s, d.to) {
			return "has no storage " + storage
		}
	}
	from, to := d.s.Nodes[d.g.Node], d.s.Nodes[d.to]
	if to == nil || to.Err != nil {
		return ""
	}
	if from == nil || from.Err != nil {
		from = &Node{}
	}
	if file := d.s.fileOf(t); file != "" {
		return lacksFile(t, file, from, to)
	}
	switch {
	case t.need == needInterface && !slices.Contains(to.Interfaces, t.what):
		return "has no interface " + t.what
	case t.need == needMTU && to.MTUs[t.what] > 0 && to.MTUs[t.what] < t.count:
		return fmt.Sprintf("has an MTU of %d on %s instead of %d", to.MTUs[t.what], t.what, t.count)
	case t.need == needCPU && to.CPUs > 0 && to.CPUs <= t.first:
		return fmt.Sprintf("has %d CPUs, and no CPU number %d", to.CPUs, t.first)
	case t.need == needCPUFlag && from.Flags[t.what] && !to.Flags[t.what]:
		return "lacks the CPU flag " + t.what
	case t.need == needCPUDesign && from.Model != "" && !sameDesign(from, to):
		return "does not have the same CPU model as " + d.g.Node
	}
	return ""
}

func lacksFile(t Tie, file string, from, to *Node) string {
	if to.FilesErr != nil {
		return fmt.Sprintf("could not be checked (%v) for %s", to.FilesErr, file)
	}
	text, there := to.Files[file]
	_, here := from.Files[file]
	switch {
	case to.Files == nil, t.need == needPathIfHere && from.Files != nil && !here:
		return ""
	case t.need == needIDs && !grantsIDs(text, t.first, t.count):
		return fmt.Sprintf("has no root:%d:%d in %s", t.first, t.count, file)
	case t.need == needEntropy && (!there || strings.TrimSpace(text) == "none"):
		return "has no hardware random number generator"
	case !there:
		return "has no " + file
	}
	return ""
}

// grantsIDs reports whether root's lines of a subuid file cover a range, alone or together.
func grantsIDs(text string, first, count int) bool {
	next := first
	for advanced := true; advanced && next < first+count; {
		advanced = false
		for line := range strings.FieldsSeq(text) {
			f := append(strings.Split(line, ":"), "", "")
			if start, end := number(f[1], 0), number(f[1], 0)+number(f[2], 0); start <= next && next < end {
				next, advanced = end, true
			}
		}
	}
	return next >= first+count
}

// machine checks what every running guest needs of the target's processors.
func (d *decision) machine(from, to *Node) {
	switch {
	case to.CPUs < 0:
		d.no(StateUnknown, "the CPUs of "+d.to+" could not be read", "the CPU details of "+d.to, "cat /proc/cpuinfo", "")
	case from != nil && from.Err == nil && from.Flags["lm"] != to.Flags["lm"]: // every x86-64 processor has this flag
		d.no(TargetLacks, d.to+" has a different CPU architecture", "the architecture of "+d.g.Node, "uname -m", "choose another target")
	case d.g.Kind == CT:
	case to.CPUs > 0 && d.g.Cores > to.CPUs:
		d.no(TargetLacks, fmt.Sprintf("%s has %d CPUs, too few for the VM's %d vCPUs", d.to, to.CPUs, d.g.Cores),
			"a node with at least as many CPUs as the VM has vCPUs", d.show()+"; nproc",
			"reduce the number of cores and restart the VM").orElsewhere()
	case from != nil && !d.g.Emulated && from.virtualizes() && !to.virtualizes():
		d.no(TargetLacks, d.to+" has no hardware virtualization", "a node with KVM", "ls /dev/kvm", "enable virtualization in the node's firmware")
	}
}

func (n *Node) virtualizes() bool { return n.Flags["vmx"] || n.Flags["svm"] }
