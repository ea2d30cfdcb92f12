// Package boot judges whether a node will come back from its next restart: boot loader, kernel, drivers and network. Survey looks
// ahead to a major upgrade; State.Proofs judge what is installed now, State.Restart an ordinary restart.
package boot

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// State is what a node's next boot depends on.
type State struct {
	packages.Boot
	// installed maps configured packages to their versions; unfinished are those that dpkg has left half way.
	installed  map[string]string
	unfinished []string
	loader     loader
	esps       []packages.ESP
	kernelSize int64
	network    network
	cards      []card
	drivers    []driver
	system     facts
	// cephVersions is nil on a node without daemons of Ceph.
	cephVersions ceph.Versions
	unread       forms.List
}

// facts are the values of lines "key value", by key.
type facts map[string][]string

func parseFacts(text string) facts {
	f := facts{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		f[key] = append(f[key], strings.TrimSpace(value))
	}
	return f
}

func (f facts) has(key string) bool { return len(f[key]) > 0 }

func (f facts) last(key string) string {
	if !f.has(key) {
		return ""
	}
	return f[key][len(f[key])-1]
}

const systemScript = `if [ -e /run/systemd/container ]; then echo "container yes"; fi
for d in /lib/modules/*/build; do if [ -e "$d/Makefile" ]; then d=${d%/build}; echo "headers ${d##*/}"; fi; done
for m in aacraid hpsa megaraid_sas smartpqi; do if [ -d /sys/module/$m ]; then echo "raid $m"; fi; done
for f in /boot/initrd.img-*; do [ -s "$f" ] || echo "empty ${f#/boot/initrd.img-}"; done
for m in $(awk '$NF ~ /^\(.*O/ && $1 !~ /^(zfs|spl)$/ { print $1 }' /proc/modules 2>/dev/null); do
	case $(modinfo -n "$m" 2>/dev/null) in ''|*/dkms/*|*/zfs/*) ;; *) echo "unmanaged $m" ;; esac
done
`

//go:embed prompts.sh
var promptsScript string

func script(name, text string) frame.Read {
	return frame.Read{Name: name, Seconds: 60, Command: "sh -c " + shellescape.Quote(text)}
}

// required are the reads without which nothing can be judged, besides loaderRead.
var required = []frame.Read{
	script("boot_packages", `command -v dpkg-query >/dev/null || exit 0
dpkg-query -W -f '${Package} ${Version} ${db:Status-Status}\n'`),
	script("boot_staged", stagedScript),
	script("boot_network", networkScript),
	script("boot_hooks", hooksScript),
	script("boot_cards", cardsScript),
	script("boot_dkms", dkmsScript),
	script("boot_system", systemScript+promptsScript),
	sharedRead,
}

// Probe is the command whose output Read takes.
var Probe = sync.OnceValue(func() transport.Command { return probe(false) })

// ProbeBeforeReboot is Probe, but reads whole kernels.
var ProbeBeforeReboot = sync.OnceValue(func() transport.Command { return probe(true) })

func probe(inFull bool) transport.Command {
	reads := []frame.Read{loaderRead(inFull), cephRead, bridgesRead}
	return frame.Command(8*time.Minute, slices.Concat(required, reads, packages.ESPReads(), packages.QuickBootReads())...)
}

// AskWith runs either probe and reads its output.
func AskWith(ctx context.Context, conn transport.Conn, probe transport.Command) (State, error) {
	r, err := conn.Run(ctx, probe)
	if err != nil {
		return State{}, fmt.Errorf("inspect the boot setup: %w", err)
	}
	return Read(r)
}

// Read parses the output of Probe.
func Read(result transport.Result) (State, error) {
	frames, err := frame.Split(result, Probe())
	if err != nil {
		return State{}, fmt.Errorf("inspect the boot setup: %w", err)
	}
	s, err := parse(frames, append([]frame.Read{loaderRead(false)}, required...))
	if err != nil {
		return s, fmt.Errorf("inspect the boot setup: %w", err)
	}
	s.esps, s.kernelSize = packages.ParseESPSpace(frames)
	s.Boot, err = packages.ParseBoot(frames)
	return s, err
}

// parse reads the answers that are there. Those to needed must be.
func parse(frames frame.Answers, needed []frame.Read) (State, error) {
	text := func(name string) string { return string(frames.Get(name).Text) + "\n" }
	for _, r := range needed {
		if err := frames.NotUnderstood().Err(); err != nil && frames.NotUnderstood().Has(r.Name) {
			return State{}, err
		}
		if a := frames.Get(r.Name); a.RC != 0 {
			said := strings.TrimSpace(text(r.Name))
			return State{}, fmt.Errorf("reading %q failed (exit %d): %s", r.Name, a.RC, said[strings.LastIndexByte(said, '\n')+1:])
		}
	}
	staged := text("boot_staged") + text(sharedRead.Name) + text(bridgesRead.Name)
	s := State{
		installed: pve.ParsePackages(frames.Get("boot_packages").Text), loader: parseLoader(text("boot_loader")),
		network: network{parseFacts(staged + text("boot_network") + text("boot_hooks"))}, cards: parseCards(text("boot_cards")),
		drivers: parseDrivers(text("boot_dkms")), system: parseFacts(staged + text("boot_system") + text("boot_dkms")),
		cephVersions: ceph.ParseVersions(text(cephRead.Name)), unread: frames.NotUnderstood(),
	}
	for line := range strings.Lines(text("boot_packages")) {
		if f := strings.Fields(line); len(f) == 3 && !slices.Contains([]string{"installed", "config-files", "not-installed"}, f[2]) {
			s.unfinished = append(s.unfinished, f[0])
		}
	}
	return s, nil
}

func (s State) has(name string) bool { return s.installed[name] != "" }

// newSystemd reports whether the systemd of Debian 13 or later starts the node.
func (s State) newSystemd() bool { return pve.CompareVersions(s.installed["systemd"], "256") >= 0 }
