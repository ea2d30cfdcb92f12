package guest

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
)

// Tie is what one option asks of the node that runs the guest, beyond volumes, bridges and mapped devices.
type Tie struct {
	// Option is the key, or KEY.PART for an unknown sub-option.
	Option string

	need         need
	what         string
	first, count int
}

type need int

const (
	// No other node will do.
	needUnknown   need = iota // nothing is known of the option; what: newOption, unless it may do anything
	needOwnDevice             // what: a device, which is another one on another node even under the same name
	needOwnFolder             // what: data of the node
	needStop                  // what: why it does not move live

	// The target must have it.
	needPath       // what
	needPathIfHere // what, if the guest's node has it
	needSnippet    // what: a volume
	needStorage    // what
	needInterface  // what
	needMTU        // count, on the bridge what
	needCPU        // the CPU with the number first
	needCPUFlag    // what, if the guest's node has it
	needCPUDesign  // that of the guest's node
	needIDs        // count IDs from first, for root in the file what
	needEntropy    // a source behind /dev/hwrng
)

// setting is one line of a config, while its ties are collected.
type setting struct {
	g          *Guest
	key, value string
	parts      map[string]string
	pending    bool
}

func (s setting) tie(n need, what string) { s.amount(n, what, 0, 0) }

func (s setting) amount(n need, what string, first, count int) {
	s.g.Ties = lists.AppendNew(s.g.Ties, Tie{s.key, n, what, first, count})
}

func (s setting) unknown() { s.tie(needUnknown, "") }

// newOption marks a name that is not in the table, and so is probably from a later release.
const newOption = "new"

// ties judges the options with which the guest would run on another node. A container is started there, which applies its
// pending changes. A VM keeps them pending, but takes their volumes along.
func (g *Guest) ties(c sections) {
	values := c.current
	if g.Kind == CT {
		values = c.next()
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		_, pending := c.pending[key]
		for value := range strings.SplitSeq(values[key], "\n") {
			g.judge(key, value, pending && g.Kind == CT)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.pending)) {
		if g.Kind == VM && diskkey.OfVM(key) {
			g.judge(key, c.pending[key], true)
		}
	}
	for _, name := range c.unknown {
		setting{g: g, key: "[" + name + "]"}.tie(needUnknown, newOption)
	}
}

// judge looks one line up in the table of options.
func (g *Guest) judge(key, value string, pending bool) {
	table, s := knownOptions[g.Kind], setting{g: g, key: key, value: value, pending: pending}
	i := table.find(key)
	if i < 0 {
		s.tie(needUnknown, newOption)
		return
	}
	if table.rows[i].opaque {
		s.unknown()
		return
	}
	row := table.rows[i]
	if bare, _, _ := strings.Cut(row.parts, " "); bare != "" {
		s.parts = config.ParseProperties(value, bare)
		for _, part := range slices.Sorted(maps.Keys(s.parts)) {
			if !table.parts[i].MatchString(part) {
				setting{g: g, key: key + "." + part}.tie(needUnknown, newOption)
			}
		}
	}
	if row.ties != nil && value != "" { // an empty raw key clears what LXC has by default
		row.ties(s)
	}
}

// kernelFlags are the names in /proc/cpuinfo of the flags that a VM may switch on. The kernel shows none for those
// without names. nested-virt keeps the flag that the VM was started with.
var kernelFlags = map[string]string{
	"aes": "aes", "pcid": "pcid", "pdpe1gb": "pdpe1gb", "md-clear": "md_clear", "spec-ctrl": "ibrs", "ibpb": "ibpb",
	"ssbd": "ssbd", "virt-ssbd": "virt_ssbd", "amd-ssbd": "amd_ssbd", "nested-virt": "vmx svm",
	"amd-no-ssb": "", "hv-tlbflush": "", "hv-evmcs": "vmx",
}

func cpuFeatures(s setting) {
	for _, flag := range config.SplitList(s.parts["flags"]) {
		name, on := strings.CutPrefix(flag, "+")
		names, known := kernelFlags[name]
		if !on {
			continue
		}
		if !known {
			setting{g: s.g, key: s.key + ".flags"}.unknown()
		}
		for name := range strings.FieldsSeq(names) {
			s.tie(needCPUFlag, name)
		}
	}
	if s.parts["phys-bits"] == "host" {
		s.tie(needCPUDesign, "")
	}
}

// numbers reads a list of numbers and ranges, such as 0-3,8, as the sorted ends of the ranges.
func (s setting) numbers(text string) []int {
	var ends []int
	for _, word := range config.SplitList(strings.ReplaceAll(text, "-", ",")) {
		n, err := strconv.Atoi(word)
		if err != nil {
			s.unknown()
			return nil
		}
		ends = append(ends, n)
	}
	slices.Sort(ends)
	return ends
}

// anyCPU is for taskset, which is content with one CPU of its list.
func anyCPU(s setting) {
	if cpus := s.numbers(s.value); len(cpus) > 0 {
		s.amount(needCPU, "", cpus[0], 0)
	}
}

// allCPUs is for a control group, which refuses a CPU that the node cannot have.
func allCPUs(s setting) {
	if cpus := s.numbers(s.value); len(cpus) > 0 {
		s.amount(needCPU, "", cpus[len(cpus)-1], 0)
	}
}

func (s setting) numaNodes(list string) {
	for _, n := range s.numbers(list) {
		s.tie(needPath, "/sys/devices/system/node/node"+strconv.Itoa(n))
	}
}

func hugePages(s setting) {
	if mib := number(s.value, 0); mib > 0 {
		s.tie(needPath, "/sys/kernel/mm/hugepages/hugepages-"+strconv.Itoa(mib<<10)+"kB")
	} else {
		s.tie(needPath, "/sys/kernel/mm/hugepages")
	}
}

// drive adds to what Guest.Volumes says: a path that is declared shared must be there, and a pending drive counts too.
func drive(s setting) {
	file := cmp.Or(s.parts["file"], s.parts["volume"])
	storage, _, stored := strings.Cut(file, ":")
	switch {
	case path.IsAbs(file) && config.Bool(s.parts["shared"]):
		s.tie(needPathIfHere, file)
	case !s.pending:
	case path.IsAbs(file):
		s.tie(needOwnFolder, file)
	case stored:
		s.tie(needStorage, storage)
	}
}

func cardMTU(s setting) {
	_, virtio := s.parts["virtio"]
	if mtu := number(s.parts["mtu"], 0); mtu > 1 && (s.g.Kind == CT || virtio || s.parts["model"] == "virtio") {
		s.amount(needMTU, s.parts["bridge"], 0, mtu)
	}
}

// cloudInitSnippets are not read during a live migration, but at every later start.
func cloudInitSnippets(s setting) {
	for _, part := range slices.Sorted(maps.Keys(s.parts)) {
		s.tie(needSnippet, s.parts[part])
	}
}

func entropySource(s setting) {
	if s.parts["source"] == "/dev/hwrng" {
		s.tie(needEntropy, "")
	}
}

func romFile(s setting) {
	if name := s.parts["romfile"]; name != "" && s.parts["mapping"] != "" {
		s.tie(needPath, "/usr/share/kvm/"+name)
	}
}

// display finds VirGL, whose state QEMU cannot save. Proxmox VE's own check does not list it.
func display(s setting) {
	if s.parts["type"] == "virtio-gl" {
		s.tie(needStop, "QEMU cannot migrate the display virtio-gl (VirGL)")
		s.tie(needPath, "/dev/dri")
	}
}

// commonDevice matches devices that do the same on every node that has them: those of the kernel, and GPUs.
var commonDevice = lazy.Compile(`^/dev/(net(/tun)?|fuse|kvm|kmsg|ppp|vhost-(net|vsock)|vsock|uinput|null|zero|full|u?random|` +
	`loop(-control|\d+)|binder(fs)?|dri(/card\d+|/renderD\d+)?|kfd|fb\d+|accel(/accel\d+)?|nvidia[a-z0-9/-]*)$`)

func (s setting) device(name string, common need) {
	if name = path.Clean(name); commonDevice.MatchString(name) {
		s.tie(common, name)
	} else {
		s.tie(needOwnDevice, name)
	}
}

// systemFolder matches what belongs to the system and holds no data of a guest.
var systemFolder = lazy.Compile(`^/(sys|usr|lib|lib64|bin|sbin|boot)(/|$)`)

// mountEntry reads a line of an fstab. With "optional" the container starts without the source, and nobody notices.
func mountEntry(s setting) {
	f := strings.Fields(s.value)
	if len(f) < 4 {
		s.unknown()
		return
	}
	source, options, needed := path.Clean(config.UnescapeMount(f[0])), strings.Split(f[3], ","), needPath
	if slices.Contains(options, "optional") {
		needed = needPathIfHere
	}
	switch {
	case !path.IsAbs(source) && (slices.Contains(options, "bind") || slices.Contains(options, "rbind") || f[2] == "overlay"):
		s.unknown()
	case !path.IsAbs(source), strings.HasPrefix(f[0], "//"): // a file system without a device, or of a server
	case strings.HasPrefix(source+"/", "/proc/"), strings.HasPrefix(source+"/", "/etc/pve/"):
	case strings.HasPrefix(source+"/", "/dev/"):
		s.device(source, needed)
	case systemFolder.MatchString(source):
		s.tie(needed, source)
	default:
		s.tie(needOwnFolder, source)
	}
}

// idMap reads "u 0 100000 65536". newuidmap grants only the IDs of the node that are set aside for root.
func idMap(s setting) {
	f := strings.Fields(s.value)
	if len(f) != 4 || f[0] != "u" && f[0] != "g" || number(f[2], -1) < 0 || number(f[3], 0) <= 0 {
		s.unknown()
		return
	}
	s.amount(needIDs, "/etc/sub"+f[0]+"id", number(f[2], 0), number(f[3], 0))
}

func physicalCard(s setting) {
	if s.value == "phys" {
		s.tie(needOwnDevice, "a network card")
	}
}

func appArmorProfile(s setting) {
	shipped := []string{"unconfined", "unchanged", "generated", "lxc-container-default", "lxc-container-default-cgns",
		"lxc-container-default-with-mounting", "lxc-container-default-with-nesting"}
	if !slices.Contains(shipped, s.value) {
		s.unknown()
	}
}

// include accepts the files that come with LXC. Any other may hold any option.
func include(s setting) {
	if strings.HasPrefix(path.Clean(s.value), "/usr/share/lxc/config/") {
		hostFile(s)
	} else {
		s.unknown()
	}
}

func logFile(s setting) {
	s.value = path.Dir(s.value)
	if s.value != "." {
		hostFile(s)
	}
}

// hostFile is for a file or program of the node. What a whole command line needs cannot be told.
func hostFile(s setting) {
	switch {
	case s.value == "none":
	case path.IsAbs(s.value) && !strings.ContainsAny(s.value, " \t"):
		s.tie(needPath, s.value)
	default:
		s.unknown()
	}
}
