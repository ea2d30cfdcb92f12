package packages

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/aptget"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// State is what a host says about its packages.
type State struct {
	OS pve.OSRelease
	// Installed are the versions of the packages that decide: those of Proxmox VE and of Ceph.
	Installed map[string]string
	// Versions are those of all packages, Configured those of the packages that dpkg has finished.
	Versions, Configured map[string]string
	Policies             map[string]Policy
	Files                pve.SourceFiles
	// Sources are by binary package.
	Sources map[string]Source
	// Indexes are the package lists that apt has.
	Indexes []pve.Index
	// Subscribed tells that there is a subscription key or a login for the enterprise server, valid or not.
	Subscribed bool
	// ListAge is how old the package lists are; missing ones, and those from before the last change of the repositories, are very old.
	ListAge time.Duration
	// Upgrade is what apt-get dist-upgrade would do with these lists, and Unknown why that is not known.
	Upgrade Simulation
	Unknown string
	// NotUnderstood is unread output that an upgrade can do without.
	NotUnderstood forms.List
	// Terms and Offer are set by Under. Stock is the content of StockFile.
	Terms Constraints
	Offer Simulation
	Stock string
	// Missing are archives that would have to be fetched for it.
	Missing []Archive
	// Unfinished are packages that dpkg has not finished with; Interrupted that apt refuses to work before it has.
	Unfinished  []Broken
	Interrupted bool
	Held        []string
	// NewHolds are the packages in Held that the run has yet to put on hold.
	NewHolds []string
	// Free are the bytes that are free at /, /boot and the cache of archives, by file system: paths on one share an entry's value.
	Free map[string]Space
	// ESPs are the EFI system partitions that kernels are copied to.
	ESPs []ESP
	// KernelSize is what the largest kernel in /boot takes with its initramfs; 0 if unknown.
	KernelSize int64
	// Busy are programs that are at work on packages, such as unattended-upgrades.
	Busy []string
	// Unattended tells that unattended-upgrades is switched on.
	Unattended bool
	// Offered are configuration files that packages brought and that lie beside those that were kept, with when they came.
	Offered []string
	// Loose are network cards in use whose names nothing pins to them.
	Loose []string
	// Jobs are commands of pxrun on the host that have not been waited for.
	Jobs []detach.Left
	// Summary is the content of SummaryFile; empty without one.
	Summary  []byte
	Boot     Boot
	WayBack  RollbackArchive
	Exposure Exposure

	// preferences is the content of RejectedPins.
	preferences string
}

// Space is the room on a file system.
type Space struct {
	Mount string
	Free  int64
	// Percent is how full it was when it was read.
	Percent int64
}

// tracked are the packages whose versions matter to decisions.
var tracked = []string{
	"pve-manager", "proxmox-ve", "pve-cluster", "pve-ha-manager", "pve-container", "pve-qemu-kvm", "qemu-server", "corosync",
	"ceph-base", "ceph-common", "ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds",
}

const (
	listsDir = "/var/lib/apt/lists"
	archives = "/var/cache/apt/archives"
)

// Where an upgrade leaves apt's output, and the record of what it has installed.
const (
	LogDir      = "/var/log/pxrun"
	SummaryFile = LogDir + "/upgrade.json"
)

// listAge is listAgeByFiles that also notices a removed source, by the time of the folder. Each update of pve-manager
// changes that time too, so listAge is only for callers that can refresh the lists.
const listAge = `folder=/etc/apt/sources.list.d; ` + listAgeByFiles

// listAgeByFiles prints how many seconds ago the lists were fetched; lists from before the last change of a source count from 1970.
const listAgeByFiles = `l=0; [ ! -e ` + listsDir + ` ] || l=; ` +
	`for c in $(stat -c %Y ` + listsDir + ` /etc/apt/sources.list $folder /etc/apt/sources.list.d/* 2>/dev/null); do ` +
	`[ "$c" -le "${l:=$c}" ] || l=0; done; echo $(($(date +%s) - ${l:-0}))`

// busyCommand lists the host's own package managers. A process of a container has a second ID in NSpid.
// It also prints the lines that describe no process, so that a new format is noticed.
const busyCommand = `sh -c 'processes=$(ps -C apt,apt-get,dpkg,aptitude,unattended-upgr,unattended-upgrade -o pid,comm,args)
while read -r pid rest; do
	case $pid,$rest in , | PID,* | *NoLocking*) continue ;; esac
	grep -qsE "^NSpid:.[0-9]+[^0-9]+[0-9]" "/proc/$pid/status" || printf "%s\n" "$pid $rest"
done <<EOF
$processes
EOF
true'`

// unattendedCommand prints the switch and the state of unattended-upgrades, if dpkg knows that package.
const unattendedCommand = `sh -c '[ -e /var/lib/dpkg/info/unattended-upgrades.list ] &&
state=$(dpkg-query -W -f "\${db:Status-Status}" unattended-upgrades 2>/dev/null) || exit 0
apt-config dump APT::Periodic::Unattended-Upgrade; echo "$state"'`

// spaceCommand prints "at PATH" and df's line for each path. Unless one df has exactly a heading and a line for each
// path, the paths are asked one by one.
const spaceCommand = `sh -c 'if table=$(df -PB1 "$@" 2>/dev/null) &&
	{ read -r heading && read -r root && read -r boot && read -r cache && ! read -r more; } <<EOF
$table
EOF
then printf "%s\n" "$heading" "at $1" "$root" "at $2" "$boot" "at $3" "$cache"
else for p in "$@"; do echo "at $p"; df -PB1 "$p"; done
fi' sh / /boot ` + archives

// Simulate makes the arguments of an apt-get that takes no lock and writes nothing. Even a simulation writes the
// planner's log, unless that has no name.
func Simulate(args ...string) []string {
	return append([]string{"-s", "-q", "-o", "Debug::NoLocking=1", "-o", "Dir::Log::Planner="}, args...)
}

// querySeconds is the time limit of the queries of dpkg and apt. Reads with the same limit share a shell.
const querySeconds = 60

// Reads are the reads that Parse needs. They change nothing and take no lock.
func Reads() []frame.Read {
	names := strings.Join(tracked, " ")
	own := []frame.Read{
		{Name: "os", Seconds: 10, Command: `cat /etc/os-release`},
		{Name: "files", Seconds: 10, Command: `sh -c 'for f in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do ` +
			`[ ! -f "$f" ] || set -- "$@" "$f"; done; grep -H "" /dev/null "$@"; true'`},
		{Name: "installed", Seconds: querySeconds, Command: pve.PackagesRead().Command},
		{Name: "built_from", Seconds: querySeconds, Command: `dpkg-query -W -f '${Package} ${source:Package} ${source:Version}\n'`},
		{Name: "policy", Seconds: querySeconds, Command: `apt-cache policy ` + names},
		pve.OriginsRead,
		espRead,
		kernelSizeRead,
		wayBackRead,
		exposureRead,
		// pve-manager 9.2.11, PVE/API2/Subscription.pm, writes both; apt only needs the second.
		{Name: "subscription", Seconds: 10, Command: `sh -c '` + frame.Glob("/etc/apt/auth.conf /etc/apt/auth.conf.d/*.conf") +
			`if [ -s /etc/subscription ] || { [ $# != 0 ] && grep -qs enterprise.proxmox.com "$@"; }; then echo yes; fi'`},
		{Name: "age", Seconds: 10, Command: `sh -c '` + listAge + `'`},
		{Name: "simulation", Seconds: 240, Command: "apt-get " + strings.Join(Simulate(), " ") + " dist-upgrade"},
		{Name: "uris", Seconds: 240, Command: `apt-get -y -qq -o Debug::NoLocking=1 --print-uris dist-upgrade`},
		{Name: "audit", Seconds: querySeconds, Command: `dpkg --audit`},
		{Name: "interrupted", Seconds: 10, Command: `sh -c 'for f in /var/lib/dpkg/updates/[0-9]*; do if [ -e "$f" ]; then echo yes; break; fi; done'`},
		{Name: "held", Seconds: querySeconds, Command: `apt-mark showhold`},
		{Name: "df", Seconds: 10, Command: spaceCommand},
		{Name: "busy", Seconds: 10, Command: busyCommand},
		{Name: "unattended", Seconds: querySeconds, Command: unattendedCommand},
		{Name: "offered", Seconds: querySeconds, Command: `sh -c 'find /etc -xdev -name "*.dpkg-dist" -o -xdev -name "*.dpkg-new" -o -xdev -name "*.ucf-dist" 2>/dev/null; true'`},
		{Name: "nics", Seconds: 10, Command: nicsRead},
		{Name: "summary", Seconds: 10, Command: "cat " + SummaryFile},
		{Name: "stock", Seconds: 10, Command: "cat " + StockFile},
		{Name: "rejected_pins", Seconds: 10, Command: "cat " + RejectedPins},
		{Name: "jobs", Seconds: 10, Command: detach.ListCommand("")},
	}
	return append(frame.InFamily(forms.Packages, own...), BootReads()...)
}

// Probe is the one command whose output Read takes.
var Probe = sync.OnceValue(func() transport.Command { return frame.Command(10*time.Minute, Reads()...) })

// Read reads the output of Probe.
func Read(result transport.Result) (State, error) {
	frames, err := frame.Split(result, Probe())
	if err != nil {
		return State{}, fmt.Errorf("cannot inspect the packages: %w", err)
	}
	return Parse(frames)
}

// Parse takes what Reads brought. A read that decides and failed is an error; a simulation that apt refuses is Unknown.
func Parse(frames frame.Answers) (State, error) {
	s := State{NotUnderstood: frames.NotUnderstood()}
	if err := frames.NotUnderstood().Err(); err != nil {
		return s, fmt.Errorf("cannot inspect the packages: %w", err)
	}
	text := func(name string) string { return string(frames.Get(name).Text) }
	for _, r := range Reads() {
		a := frames.Get(r.Name)
		switch r.Name {
		case "simulation", "uris", "boot_needrestart", "unattended", "offered", "nics", "jobs", "audit", "esps",
			"kernel_sizes", "summary", "stock", "built_from", "wayback", "exposure", "boot_choice":
			continue // judged below, or an extra
		case "boot_notes", "rejected", "rejected_shared", "rejected_pins":
			continue // most nodes lack them
		}
		if a.RC != 0 && !s.NotUnderstood.Has(r.Name) {
			return s, fmt.Errorf("cannot inspect the packages: reading %q failed: %s", r.Name, complaint(string(a.Text)))
		}
	}
	var err error
	if s.Boot, err = ParseBoot(frames); err != nil {
		return s, err
	}
	s.OS, s.Files = pve.ParseOSRelease(frames.Get("os").Text), pve.ParseSourceFiles(frames.Get("files").Text)
	s.Versions, s.Configured = pve.ParsePresentPackages(frames.Get("installed").Text), pve.ParsePackages(frames.Get("installed").Text)
	s.Installed, s.Policies = maps.Clone(s.Versions), ParsePolicy(text("policy"))
	maps.DeleteFunc(s.Installed, func(name, _ string) bool { return !slices.Contains(tracked, name) })
	s.Indexes, s.ESPs = pve.ParseIndexes(frames.Get("origins").Text), parseESPs(text("esps"))
	s.Sources = parseSources(text("built_from"))
	s.KernelSize = parseKernelSize(text("kernel_sizes"))
	s.Subscribed = strings.TrimSpace(text("subscription")) == "yes"
	seconds, err := strconv.ParseInt(strings.TrimSpace(text("age")), 10, 64)
	if err != nil {
		return s, fmt.Errorf("cannot inspect the packages: the age of the package lists cannot be parsed: %q", text("age"))
	}
	s.ListAge = time.Duration(min(max(seconds, 0), 1<<31)) * time.Second
	if s.listsMissing() {
		s.ListAge = neverFetched
	}
	s.simulation(frames.Get("simulation"))
	s.Boot.Rejected = s.Boot.Rejected.Listing(s.Upgrade.Installs)
	s.preferences = strings.TrimSpace(string(frames.Text("rejected_pins")))
	s.Loose = nicsOf(text("nics"))
	if frames.Get("uris").RC == 0 {
		s.Missing = ParseURIs(text("uris"))
	}
	// dpkg --audit says by its exit status, in some versions, that there is something to tell.
	s.Unfinished = ParseAudit(text("audit"))
	if a := frames.Get("audit"); a.RC != 0 && len(s.Unfinished) == 0 {
		return s, fmt.Errorf("cannot inspect the packages: dpkg --audit failed: %s", lastLine(string(a.Text)))
	}
	s.Interrupted = strings.TrimSpace(text("interrupted")) == "yes"
	s.Held = strings.Fields(text("held"))
	if s.Free, err = parseDF(text("df")); err != nil {
		return s, err
	}
	s.Busy = parseBusy(string(frames.Text("busy")))
	u := text("unattended")
	s.Unattended = strings.Contains(u, `"1"`) && strings.Contains(u, "\ninstalled")
	s.Offered = strings.Fields(string(frames.Text("offered")))
	slices.Sort(s.Offered)
	s.Summary = frames.Text("summary")
	stock := frames.Text("stock")
	s.Stock = strings.TrimSpace(string(stock))
	s.WayBack = parseWayBack(text("wayback"))
	s.Exposure = parseExposure(frames.Get("exposure"))
	s.Jobs = detach.ParseList(text("jobs"))
	return s, nil
}

// harmlessProcess matches an apt or dpkg that only reads, such as those of another pxrun's status or plan. It also matches
// the daemon of unattended-upgrades that only waits for the shutdown.
var harmlessProcess = lazy.Compile(`/unattended-upgrade-shutdown|` +
	`^ *\d+ +(dpkg +\S+ --(audit|verify|print-\S+|assert-\S+)|apt(-get)? +\S+ (list|changelog|download))(\s|$)`)

// parseBusy names the package managers in a list of processes.
func parseBusy(text string) (busy []string) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 2 && !harmlessProcess.MatchString(line) {
			busy = append(busy, fmt.Sprintf("%s (process %s)", f[1], f[0]))
		}
	}
	return busy
}

// simulation takes what apt would do, or its complaint.
func (s *State) simulation(a frame.Answer) {
	if a.RC != 0 {
		s.Unknown = complaint(string(a.Text))
		if a.Hung() {
			s.Unknown = "apt-get -s dist-upgrade timed out"
		}
		return
	}
	var err error
	if s.Upgrade, err = ParseSimulation(string(a.Text)); err != nil {
		s.Unknown = err.Error()
	}
}

// complaint is what apt says in lines that begin with E:, and the dependencies that cannot be met.
func complaint(text string) string { return cmp.Or(aptget.Complaints(text), lastLine(text)) }

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	if text == "" {
		return "no output"
	}
	return strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:])
}

// parseDF reads blocks "at PATH" and the two lines of df -PB1.
func parseDF(text string) (map[string]Space, error) {
	free, at := map[string]Space{}, ""
	for line := range strings.Lines(text) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "at "); ok {
			at = path
			continue
		}
		if row, ok := pve.ParseDiskFree(line); ok {
			free[at] = Space{Mount: row.Mount, Free: max(row.Free, 0), Percent: 100 * row.Used / max(row.Total, 1)}
		}
	}
	if _, ok := free["/"]; !ok {
		return free, errors.New("cannot inspect the packages: cannot parse the free space")
	}
	return free, nil
}

// IsNode reports whether the host is a Proxmox VE node.
func (s State) IsNode() bool { return s.Installed["pve-manager"] != "" }

// Running finds a job of pxrun that is at work on the host.
func (s State) Running(name string) (detach.Left, bool) {
	return lists.Find(s.Jobs, func(j detach.Left) bool { return j.Name == name && j.State == "running" })
}

// AllMissing returns the archives of some packages, if each of them is known to be missing.
func (s State) AllMissing(installs []Change) (missing []Archive, known bool) {
	for _, c := range installs {
		file := c.File()
		i := slices.IndexFunc(s.Missing, func(a Archive) bool { return a.File == file })
		if i < 0 {
			return nil, false
		}
		missing = append(missing, s.Missing[i])
	}
	return missing, true
}

// Download is how many bytes are still to be fetched.
func (s State) Download() int64 {
	var n int64
	for _, a := range s.Missing {
		n += a.Bytes
	}
	return n
}
