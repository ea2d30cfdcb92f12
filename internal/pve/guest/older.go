package guest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Versions are those of the packages pve-qemu-kvm, qemu-server and pve-manager.
type Versions struct{ QEMU, Server, Manager string }

// Newer ends a version that is not known, but for being newer than what stands before it.
const Newer = "+"

// Versions are those that the node has.
func (n *Node) Versions() Versions { return Versions{n.QEMU, n.Server, n.Manager} }

// Behind reports whether a package is known to be older than in other.
func (v Versions) Behind(other Versions) bool {
	return before(v.QEMU, other.QEMU) || before(v.Server, other.Server) || before(v.Manager, other.Manager)
}

func before(a, b string) bool { return a != b && a != "" && pve.CompareVersions(a, b) < 0 }

// revisions has the qemu-server that brought each revision of a machine version (qemu-server 9.2.6, Machine.pm and its
// changelog). A node cannot be asked about a version that it is yet to get.
var revisions = map[string]string{
	"4.1+pve1": "7", "4.1+pve2": "7",
	"9.2+pve1": "8.3.10", "10.0+pve1": "9.0.20", "11.0+pve1": "9.1.18", "11.0+pve2": "9.2.0",
}

// sendsMTU is the first qemu-server that passes the option nets-host-mtu to the target. An older one refuses it.
const sendsMTU = "9.0.20"

// machineVersion matches a type such as pc-q35-10.0+pve1, its version and its revision.
var machineVersion = lazy.Compile(`[\w-]+-(\d+\.\d+)(?:\.\d+)?(\+pve\d+)?`)

// TooOld says why a running VM cannot move live between two sets of versions; "" if it can. The target starts it with
// the machine type that it runs with, and QEMU migrates one type in both directions.
func (s *Site) TooOld(g Guest, from, to Versions) string {
	older := pve.CompareVersions(to.QEMU, from.QEMU) < 0 || pve.CompareVersions(to.Manager, from.Manager) < 0
	if !older && !before(to.Server, from.Server) {
		return ""
	}
	machine := s.Machines[g.ID]
	// A VM's machine type is never newer than the QEMU that runs it now.
	bounded := machineVersion.MatchString(machine) || !before(to.QEMU, s.presentQEMU(g.ID, from))
	known := bounded && to.QEMU != "" && !strings.HasSuffix(from.Manager, Newer)
	if !known && !older {
		return ""
	}
	if !known || to.release() != from.release() {
		why := fmt.Sprintf("QEMU %s vs. %s, pve-manager %s vs. %s", to.QEMU, from.QEMU, to.Manager, from.Manager)
		if _, asked := s.Machines[g.ID]; asked && machine == "" {
			why += ", and the VM does not report its machine type"
		}
		return why
	}
	sent := len(g.Bridges) > 0 && pve.CompareVersions(from.Server, sendsMTU) >= 0
	if sent && before(to.Server, sendsMTU) {
		return fmt.Sprintf("qemu-server %s cannot receive a VM with a VirtIO NIC from qemu-server %s", to.Server, from.Server)
	}
	return to.Lacks(machine, from)
}

// presentQEMU is the QEMU of the node on which a VM really runs. A simulation may have moved the VM to a node with the versions from.
func (s *Site) presentQEMU(id int, from Versions) string {
	g, _ := s.Guest(id)
	if n := s.Nodes[g.Node]; n != nil {
		return cmp.Or(n.QEMU, from.QEMU)
	}
	return from.QEMU
}

// Lacks says why these versions cannot run a machine type that others can; "" if they can, or if it names no version.
func (v Versions) Lacks(machine string, others Versions) string {
	parts := machineVersion.FindStringSubmatch(machine)
	if parts == nil {
		return ""
	}
	name, version, revision := parts[0], parts[1], parts[2]
	revised := revision != "" && revision != "+pve0"
	switch {
	case before(v.QEMU, version):
		return fmt.Sprintf("QEMU %s cannot run the machine type %s", v.QEMU, name)
	case revised && before(v.Server, cmp.Or(revisions[version+revision], others.Server)):
		return fmt.Sprintf("qemu-server %s may not support the machine type %s", v.Server, name)
	}
	return ""
}

func (v Versions) release() string {
	major, _, _ := strings.Cut(v.Manager, ".")
	return major
}

// Older is the reason against a target for which TooOld has one.
func Older(g Guest, saw string) Reason {
	return Reason{
		Code: OlderTarget, Saw: saw, Want: "a node of the same release that supports the VM's machine type",
		Look: fmt.Sprintf("qm status %d --verbose; pveversion -v", g.ID),
		Fix:  "stop the VM. If the VM's config does not pin the machine version, the next start uses a machine type that the node supports",
	}
}

// ReadMachines fills Machines for the VMs of some nodes. That starts Perl, so only a node is asked that is ahead of
// another, or of versions to come. One that does not answer leaves its types unknown, and its VMs off older nodes.
// The result has an error for each node whose answer is not understood.
func (s *Site) ReadMachines(
	ctx context.Context, connect func(context.Context, string) (transport.Conn, error), nodes []string, coming ...Versions,
) (notUnderstood map[string]error) {
	all := slices.Concat(coming, lists.Map(slices.Collect(maps.Values(s.Nodes)), (*Node).Versions))
	// A node that stays behind, as after a rollback of it alone, gets its own VMs back from newer ones.
	staysBehind := slices.ContainsFunc(coming, func(v Versions) bool { return slices.ContainsFunc(all, v.Behind) })
	if staysBehind {
		nodes = s.Names()
	}
	ahead := lists.Filter(lists.AppendNew([]string(nil), nodes...), func(name string) bool {
		n := s.Nodes[name]
		if n == nil || !slices.Contains(slices.Collect(maps.Values(n.Running)), VM) {
			return false
		}
		return staysBehind || slices.ContainsFunc(all, func(v Versions) bool { return v.Behind(n.Versions()) })
	})
	type answer struct {
		machines map[int]string
		err      error
	}
	answers := wait.All(ahead, 64, func(node string) (a answer) {
		if conn, err := connect(ctx, node); err == nil {
			a.machines, a.err = MachinesOn(ctx, conn, node)
		}
		return a
	})
	s.Machines = map[int]string{}
	notUnderstood = map[string]error{}
	for i, a := range answers {
		maps.Copy(s.Machines, a.machines)
		if a.err != nil {
			notUnderstood[ahead[i]] = a.err
		}
	}
	return notUnderstood
}

// MachinesOn reads the machine types that a node's VMs run with; nil if it does not answer. Only unread output is an error.
func MachinesOn(ctx context.Context, conn transport.Conn, node string) (map[int]string, error) {
	call := api.Get(api.Join("/nodes", node, "qemu"), url.Values{"full": {"1"}})
	call.Timeout = checkTimeout
	r, err := conn.Run(ctx, call.Command())
	if answered := err == nil && r.Exit == 0 && r.Out() != ""; !answered {
		return nil, nil
	}
	list, _ := call.Answer(r) // it skips warnings before the list
	machines := parseMachines(list)
	if machines == nil {
		return nil, unread.Output("pvesh get /nodes/localhost/qemu --full 1", r.Out())
	}
	return machines, nil
}

// parseMachines returns nil if the text is not a list of VMs.
func parseMachines(text []byte) map[int]string {
	var vms []struct {
		ID      json.Number `json:"vmid"`
		Machine string      `json:"running-machine"`
	}
	if json.Unmarshal(text, &vms) != nil {
		return nil
	}
	machines := map[int]string{}
	for _, vm := range vms {
		if vm.ID == "" {
			return nil
		}
		machines[number(vm.ID.String(), 0)] = vm.Machine
	}
	return machines
}
