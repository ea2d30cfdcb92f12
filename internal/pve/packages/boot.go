package packages

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Boot is what decides whether a host has to be restarted.
type Boot struct {
	// Running is the kernel that runs, Kernels are those in /boot, oldest first.
	Running string
	Kernels []string
	// Initramfs are the kernels that have one: the others do not start.
	Initramfs []string
	// OneShotPin and Pin are kernels that proxmox-boot-tool was told to take: for the next start only, and for all. "" if none.
	OneShotPin, Pin string
	// Choices are what the boot loader will start, from each place that could be read.
	Choices []kernel.Choice
	// Rejected are the versions that the cluster has taken back. Stay says whether Pin is there because of them.
	Rejected Rejections
	Stay     Stay
	// WayBack is the kernel from before the last upgrade that changed it. Those of all records would not fit in a /boot.
	WayBack string
	// Booted are the kernels of earlier boots, oldest first. Only a task that removes kernels reads them.
	Booted []string
	// Selected are the kernels of proxmox-boot-tool kernel add.
	Selected []string
	// BootID is that of the running system.
	BootID string
	// Settings are the boot arguments and settings of modules that pxrun has changed, and that are not in effect.
	// SettingsUnfinished says that such a change has not reached the boot loader or the initramfs.
	Settings           []kernel.Difference
	SettingsUnfinished bool
	// Since are packages, of those that matter only at the next start, that were installed after the last one.
	Since []string
	// Stale are daemons that still use libraries which have been replaced.
	Stale []Stale
	// Needrestart is what that program says; nil where it is not installed.
	Needrestart *Needrestart
	// Flag tells that /var/run/reboot-required exists, which Proxmox's packages never make, and FlaggedBy who made it.
	Flag      bool
	FlaggedBy []string
}

// Stale is a daemon with replaced libraries.
type Stale struct {
	Process   string
	Libraries []string
}

// Needrestart is what needrestart -b reports.
type Needrestart struct {
	// Kernel and Microcode are its verdicts: 0 unknown, 1 current, 2 and 3 something newer waits (for microcode 2).
	Kernel, Microcode int
	Services          []string
}

// microcode, and what else takes effect at a start only.
var bootPackages = []string{"intel-microcode", "amd64-microcode"}

// staleDaemons are the daemons whose libraries matter to a cluster node: on the others a restart of the service is enough.
var staleDaemons = []string{"corosync", "pmxcfs"}

// armedKernel prints the attempt that a fallback kernel has granted in this boot, as the pin for one boot that it is.
const armedKernel = `f=` + kernel.FallbackNote + `; [ -e $f ] && grep -qx "tried maybe" $f && ` +
	`grep -qx "boot_id $(cat /proc/sys/kernel/random/boot_id)" $f && sed -n "s/^new /next-boot-pin /p" $f`

// staleLibraries prints the replaced libraries that the daemons in "$@" still use. Usually one grep shows that there are none.
const staleLibraries = `maps=; for p in $(pidof "$@"); do maps="$maps /proc/$p/maps"; done
grep -qs "\.so[^ ]* (deleted)$" /dev/null $maps || exit 0
for n in "$@"; do for p in $(pidof $n); do sed -n "s|^.* \(/.*\.so[^ ]*\) (deleted)$|$n \1|p" /proc/$p/maps 2>/dev/null; done; done; true`

// BootReads are the reads that ParseBoot needs.
func BootReads() []frame.Read { return append(kernelReads(), rejectionReads...) }

// QuickBootReads are BootReads without needrestart, which takes seconds.
func QuickBootReads() []frame.Read {
	return slices.DeleteFunc(BootReads(), func(r frame.Read) bool { return r.Name == "boot_needrestart" })
}

func kernelReads() []frame.Read {
	info := make([]string, len(bootPackages))
	for i, p := range bootPackages {
		info[i] = "/var/lib/dpkg/info/" + p + ".list"
	}
	return append(NextBootReads(), []frame.Read{
		{Name: "boot_kernel", Seconds: 10, Command: `sh -c 'uname -r; read -r id </proc/sys/kernel/random/boot_id && echo "$id"'`},
		{Name: "boot_since", Seconds: 10, Command: `sh -c '` + frame.Glob(strings.Join(info, " ")) +
			`[ $# != 0 ] || exit 0; grep ^btime /proc/stat; stat -c "%Y %n" "$@" 2>/dev/null; true'`},
		{Name: "boot_maps", Seconds: 10, Command: `sh -c '` + staleLibraries + `' sh ` + strings.Join(staleDaemons, " ")},
		{Name: "boot_flag", Seconds: 10,
			Command: `sh -c 'if [ -e /var/run/reboot-required ]; then echo required; cat /var/run/reboot-required.pkgs 2>/dev/null; fi; true'`},
		kernel.NotedRead(),
		{Name: "boot_needrestart", Seconds: 60, Command: "needrestart -b -r l", EmptyIf: "! command -v needrestart >/dev/null"},
	}...)
}

// BootProbe is the one command whose output ReadBoot takes.
func BootProbe() transport.Command {
	return frame.Command(100*time.Second, BootReads()...)
}

// ReadBoot reads the output of BootProbe.
func ReadBoot(result transport.Result) (Boot, error) {
	frames, err := frame.Split(result, BootProbe())
	if err != nil {
		return Boot{}, fmt.Errorf("cannot inspect the kernels: %w", err)
	}
	return ParseBoot(frames)
}

// ParseBoot takes what BootReads brought. What could not be read is an error: it must not pass for "no restart needed".
func ParseBoot(frames frame.Answers) (Boot, error) {
	b := ParseNextBoot(frames)
	for _, u := range frames.NotUnderstood() {
		if u.Weight == forms.Essential && strings.HasPrefix(u.Read, "boot_") && u.Read != "boot_needrestart" {
			return b, fmt.Errorf("cannot inspect the kernels: %w", u.Error)
		}
	}
	for _, r := range kernelReads() {
		a := frames.Get(r.Name)
		if r.Name == "boot_needrestart" || r.Name == kernel.ChoiceRead.Name {
			continue // an extra
		}
		if a.RC != 0 {
			return b, fmt.Errorf("cannot inspect the kernels: reading %q failed: %s", r.Name, strings.TrimSpace(string(a.Text)))
		}
	}
	text := func(name string) string { return string(frames.Get(name).Text) }
	id := strings.Fields(text("boot_kernel"))
	if len(id) != 2 {
		return b, fmt.Errorf("cannot inspect the kernels: cannot parse the running version: %q", strings.TrimSpace(text("boot_kernel")))
	}
	b.Running, b.BootID = id[0], id[1]
	b.Since = since(text("boot_since"))
	b.Stale = stale(text("boot_maps"))
	if lines := strings.Fields(text("boot_flag")); len(lines) > 0 {
		b.Flag, b.FlaggedBy = true, lists.SortedSet(lines[1:])
	}
	if a := frames.Get("boot_needrestart"); a.RC == 0 {
		b.Needrestart = ParseNeedrestart(string(a.Text))
	}
	rejected, err := parseRejected(frames)
	if err != nil {
		return b, err
	}
	b.Rejected = rejected
	if a := frames.Get("boot_notes"); a.RC != 0 && frames.Has("boot_notes") {
		return b, fmt.Errorf("cannot determine which kernels to keep: %s", lastLine(string(a.Text)))
	}
	b.parseNotes(frames.Text("boot_notes"))
	settings, err := kernel.Parse(frames.Get(kernel.NotedRead().Name))
	b.Settings, b.SettingsUnfinished = settings.Differences(), settings.Unfinished()
	return b, err
}

// kernelsOf reads the versions from a list of files with one beginning: the kernels of Proxmox if there are any, else all.
func kernelsOf(text, beginning string) []string {
	var own, all []string
	for line := range strings.Lines(text) {
		_, version, ok := strings.Cut(strings.TrimSpace(line), beginning)
		if !ok {
			continue
		}
		all = append(all, version)
		if strings.HasSuffix(version, "-pve") {
			own = append(own, version)
		}
	}
	if len(own) > 0 {
		all = own
	}
	slices.SortFunc(all, pve.CompareKernels)
	return all
}

// since reads the time of the start, "btime N", and times of files, "N path": those that are newer.
func since(text string) []string {
	var started int64
	var out []string
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 2 {
			continue
		}
		if f[0] == "btime" {
			started = number(f[1])
			continue
		}
		if name, ok := strings.CutSuffix(f[1][strings.LastIndexByte(f[1], '/')+1:], ".list"); ok && started > 0 && number(f[0]) > started {
			out = append(out, name)
		}
	}
	return out
}

// stale reads lines "daemon library".
func stale(text string) []Stale {
	var list []Stale
	for line := range strings.Lines(text) {
		name, library, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok {
			continue
		}
		library = library[strings.LastIndexByte(library, '/')+1:]
		i := slices.IndexFunc(list, func(s Stale) bool { return s.Process == name })
		if i < 0 {
			list = append(list, Stale{Process: name})
			i = len(list) - 1
		}
		list[i].Libraries = lists.AppendNew(list[i].Libraries, library)
	}
	return list
}

// ParseNeedrestart reads the output of needrestart -b: "NEEDRESTART-KEY: value" lines. nil if there are none.
func ParseNeedrestart(text string) *Needrestart {
	var n *Needrestart
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		key, ours := strings.CutPrefix(key, "NEEDRESTART-")
		if !ok || !ours {
			continue
		}
		if n == nil {
			n = &Needrestart{}
		}
		switch value = strings.TrimSpace(value); key {
		case "KSTA":
			n.Kernel = int(min(number(value), 9))
		case "UCSTA":
			n.Microcode = int(min(number(value), 9))
		case "SVC":
			n.Services = append(n.Services, value)
		}
	}
	return n
}
