package guest

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// String names the option, with the path that it stands for.
func (t Tie) String() string {
	if path.IsAbs(t.what) {
		return t.Option + " (" + t.what + ")"
	}
	return t.Option
}

// Own lists what the guest takes from the node itself. The same name means another folder or device on another node.
func (g Guest) Own() []Tie {
	own := slices.DeleteFunc(slices.Clone(g.Ties), func(t Tie) bool { return t.need != needOwnDevice && t.need != needOwnFolder })
	for _, v := range g.Volumes {
		if (path.IsAbs(v.File) || v.File == "cdrom") && !v.Declared && !v.Detached {
			own = append(own, Tie{Option: v.Key, need: needOwnFolder, what: v.File})
		}
	}
	for _, key := range g.Devices {
		own = append(own, Tie{Option: key, need: needOwnDevice})
	}
	return own
}

// Snippets lists the volumes that the guest's options name as scripts or for cloud-init.
func (g Guest) Snippets() (volumes []string) {
	for _, t := range g.Ties {
		if t.need == needSnippet {
			volumes = append(volumes, t.what)
		}
	}
	return volumes
}

// Fit says what a node lacks for a guest that is on no node yet.
type Fit struct {
	// Absent is a folder or device of Own that the node is known not to have. Lacks is anything else that a start needs.
	Absent, Lacks string
	// AbsentName and LacksName are the paths or other names that they are about.
	AbsentName, LacksName string
}

// Fits judges nodes by the guest's ties, except for snippets. Of what is optional or depends on the processors, a node
// lacks only what another of these nodes has.
func Fits(ctx context.Context, g Guest, nodes []*Node, connect func(context.Context, string) (transport.Conn, error)) map[string]Fit {
	ties := slices.DeleteFunc(slices.Clone(g.Ties), func(t Tie) bool { return t.need < needPath || t.storage() != "" })
	own := slices.DeleteFunc(g.Own(), func(t Tie) bool { return !path.IsAbs(t.what) })
	for i := range own {
		own[i].need = needPath
	}
	g.Node, g.Ties = "", slices.Concat(own, ties)
	trial, fits := &Site{Guests: []Guest{g}, Nodes: map[string]*Node{}}, map[string]Fit{}
	for _, n := range nodes {
		trial.Nodes[n.Name] = new(*n)
	}
	trial.ReadFiles(ctx, connect)
	best := &Node{Flags: map[string]bool{}, Files: map[string]string{}}
	for _, n := range trial.Nodes {
		maps.Copy(best.Flags, n.Flags)
		maps.Copy(best.Files, n.Files)
	}
	trial.Nodes[g.Node] = best
	for _, n := range nodes {
		d, to := decision{s: trial, g: g, to: n.Name, m: &Move{}}, trial.Nodes[n.Name]
		var fit Fit
		for i, t := range slices.Backward(g.Ties) {
			if saw := d.check(t).Saw; saw != "" && i < len(own) && to.FilesErr == nil {
				fit.Absent, fit.AbsentName = saw, t.what
			} else if saw != "" {
				fit.Lacks, fit.LacksName = saw, t.what
			}
		}
		if fit.Lacks == "" && len(nodes) > 1 && n.Err == nil {
			fit.Lacks = d.freshProcessor(best, to, nodes)
		}
		fits[n.Name] = fit
	}
	return fits
}

// freshProcessor is why a node's processors are not the ones to start the guest on; "" if they are.
func (d *decision) freshProcessor(best, to *Node, all []*Node) string {
	if d.machine(best, to); len(d.m.Reasons) > 0 {
		return d.m.Reasons[0].Saw
	}
	cpu, vendor := d.g.CPU, "GenuineIntel"
	if slices.ContainsFunc([]string{"EPYC", "Opteron", "athlon", "phenom"}, func(amd string) bool { return strings.HasPrefix(cpu, amd) }) {
		vendor = "AuthenticAMD"
	}
	switch {
	case d.g.Emulated, strings.HasPrefix(cpu, "custom-"):
	case strings.HasPrefix(cpu, "x86-64-v"):
		return d.processor(best, to)
	case namedModel(cpu) && to.Vendor != vendor && slices.ContainsFunc(all, func(n *Node) bool { return n.Vendor == vendor }):
		return fmt.Sprintf("the CPU vendor of %s does not match the CPU type %s", d.to, cpu)
	}
	return ""
}
