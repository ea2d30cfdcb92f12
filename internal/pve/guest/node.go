package guest

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The architectures of Proxmox VE, as uname and QEMU name them.
const (
	X86 = "x86_64"
	ARM = "aarch64"
)

// memory tells what the node has, what its OSDs and the cache of ZFS take of it, and how many pages KSM saves.
const memory = `sh -c '` + pve.MemoryScript + `; [ ! -e /var/lib/ceph ] || for k in $(ps -C ceph-osd -o rss=); do echo "osd: $k kB"; done; ` +
	`read -r k </sys/kernel/mm/ksm/pages_sharing && echo "ksm: $k"; :'`

// cpuScript prints the first processor, the number of processors and the architecture. Linux has the file "arch" since 6.1.
const cpuScript = `awk '!past { print } !NF { past = 1 } /^processor/ { n++ } END { print "cpus: " (n + 0) }' /proc/cpuinfo || exit
read -r arch 2>/dev/null </proc/sys/kernel/arch || arch=$(uname -m)
echo "arch: $arch"`

const pageBytes = 4096

var nodeProbe = nodeProbeWith(listRunning)

func nodeProbeWith(running string) transport.Command {
	first := frame.Read{Name: "running", Seconds: readSeconds, Command: "sh -c " + shellescape.Quote(running)}
	all := append([]frame.Read{first}, nodeReads...)
	return frame.Command(probeTimeout, frame.InFamily(forms.Guests, all...)...)
}

var nodeReads = []frame.Read{
	{Name: "memory", Seconds: readSeconds, Command: memory},
	{Name: "cpu", Seconds: readSeconds, Command: "sh -c " + shellescape.Quote(cpuScript)},
	{Name: "qemu_flags", Seconds: readSeconds, Command: "cat " + qemuFlagsFile},
	{Name: "interfaces", Seconds: readSeconds, Command: "cat /proc/net/dev"},
	{Name: "configured", Seconds: readSeconds, Command: "grep -Rh '^[[:space:]]*iface' /etc/network"},
	{Name: "speeds", Seconds: readSeconds, Command: `sh -c 'for f in /sys/class/net/*/speed; do s=; read -r s <"$f"; f=${f%/speed}; echo "${f##*/} $s"; done 2>/dev/null; :'`},
	{Name: "addresses", Seconds: readSeconds, Command: "ip -j addr"},
	{Name: "bridges", Seconds: readSeconds, Command: listBridges},
	{Name: "versions", Seconds: readSeconds, Command: `dpkg-query -W -f '${Package} ${Version}\n' pve-qemu-kvm pve-manager pve-ha-manager qemu-server ` +
		storageLibrary},
	{Name: "encryption", Seconds: readSeconds, Command: "sh -c " + shellescape.Quote(encryptionScript)},
	sshd.LimitsRead,
}

// NodeProbe is the command that ReadNode runs: the same text each time.
func NodeProbe() transport.Command { return nodeProbe }

// ReadNode reads what a node alone knows: which guests run on it, and what it can run. It takes one round trip. What went
// wrong is in Node.Err.
func ReadNode(ctx context.Context, node string, conn transport.Conn) *Node {
	return readNode(ctx, node, conn, nodeProbe)
}

// ReadNodeFor is ReadNode for a caller that needs to know only of some guests whether they run.
func ReadNodeFor(ctx context.Context, node string, conn transport.Conn, guests []Guest) *Node {
	return readNode(ctx, node, conn, nodeProbeWith(listRunningOf(guests)))
}

func readNode(ctx context.Context, node string, conn transport.Conn, probe transport.Command, ahead ...transport.Command) *Node {
	answers, err := frame.Ask(ctx, conn, probe, ahead...)
	if err != nil {
		return &Node{Name: node, Err: fmt.Errorf("cannot read the guests of %s: %w", node, err), Ahead: answers.Ahead}
	}
	return ParseNode(node, answers)
}

// ReadNodes reads several nodes at once into the site.
func (s *Site) ReadNodes(ctx context.Context, nodes []string, connect func(context.Context, string) (transport.Conn, error)) {
	s.ReadNodesAfter(ctx, nodes, connect)
}

// ReadNodesAfter also sends commands ahead in the same round trip. Node.Ahead has their results.
func (s *Site) ReadNodesAfter(ctx context.Context, nodes []string, connect func(context.Context, string) (transport.Conn, error), ahead ...transport.Command) {
	read := wait.All(nodes, 64, func(name string) *Node {
		conn, err := connect(ctx, name)
		if err != nil {
			return &Node{Name: name, Err: err}
		}
		return readNode(ctx, name, conn, nodeProbe, ahead...)
	})
	for i, n := range read {
		s.Nodes[nodes[i]] = n
	}
	s.keep()
	s.ReadFiles(ctx, connect)
}

// arcShare is the part of a node's memory that the cache of ZFS is left, if it uses as much: one in so many. It is what Proxmox VE's installer
// gives it; above that it gives way to guests.
const arcShare = 10

// keep works out what of the nodes' memory is not for guests. An OSD that was just started takes little, and soon as much as the others: each
// counts as the biggest that was seen.
func (s *Site) keep() {
	var osd int64
	for _, n := range s.Nodes {
		osd = max(osd, n.OSDMemory)
	}
	for _, n := range s.Nodes {
		n.Kept = int64(n.OSDs)*osd + min(n.ARC, n.Memory/arcShare)
	}
}

// ParseNode reads the answers to NodeProbe. A node whose running guests cannot be told is an error: nothing may be decided on it.
func ParseNode(name string, answers frame.Answers) *Node {
	n := &Node{Name: name, Running: map[int]Kind{}, Flags: map[string]bool{}, Ahead: answers.Ahead}
	n.StockSSHD = sshd.Unlimited(answers)
	n.Running, n.Err = parseRunning(name, answers.Get("running").Text, answers.Get("running").RC)
	n.NotUnderstood = answers.NotUnderstood()
	if err := n.NotUnderstood.Err(); err != nil {
		n.Err = fmt.Errorf("%s: %w", name, err)
	}
	n.Memory, n.Available, n.ARC = pve.ParseMemory(string(answers.Get("memory").Text))
	fields(answers.Get("memory").Text, ":", func(key, value string) {
		switch key {
		case "ksm":
			n.merged = int64(number(value, 0)) * pageBytes
		case "osd":
			n.OSDs, n.OSDMemory = n.OSDs+1, max(n.OSDMemory, int64(number(strings.TrimSuffix(value, " kB"), 0))<<10)
		case "SwapTotal":
			n.Swap = int64(number(strings.TrimSuffix(value, " kB"), 0)) << 10
		}
	})
	fields(answers.Get("cpu").Text, ":", func(key, value string) {
		switch key {
		case "cpus":
			n.CPUs = number(value, -1)
		case "arch":
			n.Arch = value
		case "CPU part": // arm64 has numbers instead of names
			n.Model = "CPU part " + value
		case "vendor_id", "CPU implementer":
			n.Vendor = value
		case "cpu family", "model":
			n.signature += "/" + value
		case "model name":
			n.Model = value
		case "flags":
			for _, flag := range strings.Fields(value) {
				n.Flags[flag] = true
			}
		}
	})
	if answers.Get("cpu").RC != 0 {
		n.CPUs = -1
	}
	known := answers.Text("qemu_flags")
	n.qemuFlags = flagSet(string(known))
	fields(answers.Get("interfaces").Text, ":", func(key, _ string) {
		if !strings.Contains(key, " ") && key != "lo" {
			n.Interfaces = append(n.Interfaces, key)
		}
	})
	n.Configured = strings.Fields(string(answers.Text("configured")))
	links, _ := pve.ParseInterfaces(answers.Get("addresses").Text) // without them, speeds and MTUs are not known
	n.privateBridges = parsePrivateBridges(string(answers.Text("bridges")), links)
	n.ovs = parseOVSFailure(string(answers.Text("bridges")))
	n.Speeds, n.MTUs = speeds(answers.Get("speeds").Text, links), map[string]int{}
	for _, link := range links {
		n.MTUs[link.Name] = link.MTU
		for _, a := range link.Addrs {
			if link.Up {
				n.Addrs = lists.AppendNew(n.Addrs, a.Addr())
			}
		}
	}
	versions := config.ParsePairs(string(answers.Get("versions").Text), " ")
	n.QEMU = versions["pve-qemu-kvm"]
	n.Server = versions["qemu-server"]
	n.Manager = versions["pve-manager"]
	n.HAManager = versions["pve-ha-manager"]
	n.storageVersion = versions[storageLibrary]
	n.encryption = config.ParsePairs(string(answers.Text("encryption")), "\t")
	return n
}

// speeds are those of links by their addresses. What cannot be read is not known: times are reckoned with what is usual then.
func speeds(speed []byte, links []pve.Interface) map[netip.Addr]int64 {
	of := map[string]int64{}
	fields(speed, " ", func(name, mbit string) {
		if n, err := strconv.ParseInt(mbit, 10, 64); err == nil && n > 0 { // -1 is a link that is down, or has no speed
			of[name] = n
		}
	})
	out := map[netip.Addr]int64{}
	for _, link := range links {
		for _, addr := range link.Addrs {
			if n := of[link.Name]; n > 0 {
				out[addr.Addr()] = n
			}
		}
	}
	return out
}

func fields(text []byte, separator string, each func(key, value string)) {
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), separator); ok {
			each(strings.TrimSpace(key), strings.TrimSpace(value))
		}
	}
}
