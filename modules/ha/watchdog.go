package ha

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed watchdog.md
var watchdogDoc string

type watchdogArgs struct {
	Module string `hcl:"module,optional" doc:"The kernel module (default: unchanged; softdog on a new node)." example:"\"ipmi_watchdog\""`
}

// Traits implements traits.Declarer.
func (*watchdogArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Availability, Rank: 4}
}

var kernelModule = lazy.Compile(`^[A-Za-z0-9_-]+$`)

// Validate checks the name, which is written into a file of shell variables.
func (a *watchdogArgs) Validate() error {
	if a.Module != "" && !kernelModule.MatchString(a.Module) {
		return schema.At("module", fmt.Errorf("%q is not a valid kernel module name", a.Module))
	}
	return nil
}

type watchdogOut struct {
	Active     string `hcl:"active" doc:"The active watchdog's identity."`
	Configured string `hcl:"configured" doc:"The kernel module that the next boot loads."`
	Armed      bool   `hcl:"armed" doc:"Whether HA has armed the watchdog."`
}

func watchdog() module.Module {
	return module.Define(module.Spec{
		Name: "watchdog", Summary: "Check the watchdog that fences a node, and choose its kernel module", Doc: watchdogDoc, Scope: module.PerHost,
	}, module.Funcs[watchdogArgs, watchdogOut]{
		Probes: func(t module.Target, _ watchdogArgs) []module.Probe {
			return []module.Probe{{Host: t.Host().Name, Command: watchdogProbe}}
		},
		Plan: func(ctx context.Context, t module.Target, args watchdogArgs) ([]module.Change, error) {
			module.ClaimOnHost(t, "watchdog").Arguments(args, "module")
			w, err := readWatchdog(ctx, t)
			if err != nil {
				return nil, err
			}
			if refusal := w.refusal(t.Host().Name); refusal != nil {
				return nil, module.Refusals{refusal}
			}
			return w.decide(t, args), nil
		},
		Read: func(ctx context.Context, t module.Target, _ watchdogArgs) (watchdogOut, error) {
			w, err := readWatchdog(ctx, t)
			return watchdogOut{Active: w.identity, Configured: w.configured, Armed: w.armed}, err
		},
	})
}

const (
	watchdogFile    = "/etc/default/pve-ha-manager"
	defaultWatchdog = "softdog"
)

var watchdogProbe = frame.Command(30*time.Second,
	frame.Read{Name: "default", Seconds: 5, Command: "cat " + watchdogFile},
	frame.Read{Name: "identity", Seconds: 5, Command: "cat /sys/class/watchdog/watchdog0/identity"},
	frame.Read{Name: "device", Seconds: 5, Command: "test -e /dev/watchdog"},
	frame.Read{Name: "armed", Seconds: 5, Command: "test -e /run/watchdog-mux.active"},
	frame.Read{Name: "units", Seconds: 5, Command: pve.ShowUnits + "watchdog-mux watchdog"},
	frame.Read{Name: "systemd", Seconds: 5, Command: `sh -c 'grep -hsE "^[[:space:]]*RuntimeWatchdogSec=" /etc/systemd/system.conf /etc/systemd/system.conf.d/*.conf || true'`},
)

// watchState is what a node says of its watchdog.
type watchState struct {
	identity   string
	configured string // the kernel module in the file, the default without one
	device     bool
	armed      bool
	units      map[string]pve.Unit
	systemd    string // a line that gives the watchdog to systemd, "" without one
}

func readWatchdog(ctx context.Context, t module.Target) (watchState, error) {
	return watchdogOn(ctx, t, t.Host().Name)
}

func watchdogOn(ctx context.Context, t module.Target, host string) (watchState, error) {
	w := watchState{configured: defaultWatchdog}
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return w, err
	}
	answers, err := frame.InTime(frame.Ask(ctx, conn, watchdogProbe))
	if err != nil {
		return w, fmt.Errorf("%s: %w", host, err)
	}
	return watchOf(answers)
}

func watchOf(answers frame.Answers) (watchState, error) {
	w := watchState{configured: defaultWatchdog}
	if answers.Get("units").RC != 0 {
		return w, errors.New("the state of watchdog-mux cannot be read (check: systemctl status watchdog-mux)")
	}
	w.units = pve.ParseUnits(answers.Get("units").Text)
	w.device, w.armed = answers.Get("device").RC == 0, answers.Get("armed").RC == 0
	if a := answers.Get("identity"); a.RC == 0 {
		w.identity = strings.TrimSpace(string(a.Text))
	}
	if a := answers.Get("default"); a.RC == 0 {
		for line := range strings.Lines(string(a.Text)) {
			if value, ok := strings.CutPrefix(strings.TrimSpace(line), "WATCHDOG_MODULE="); ok {
				w.configured = strings.Trim(value, `"' `)
			}
		}
	}
	if a := answers.Get("systemd"); a.RC == 0 {
		for line := range strings.Lines(string(a.Text)) {
			_, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			if value != "" && value != "0" && value != "off" && value != "infinity" {
				w.systemd = strings.TrimSpace(line)
			}
		}
	}
	return w, nil
}

// refusal: without a watchdog that works a node that lost quorum goes on running guests that HA starts elsewhere.
func (w watchState) refusal(host string) *module.Refusal {
	refuse := func(saw, want, look, fix string) *module.Refusal {
		return &module.Refusal{Host: host, Gate: "watchdog of " + host, Saw: saw, Want: want, Look: look, Fix: fix}
	}
	switch {
	case !w.units["watchdog-mux"].Installed():
		return refuse("the unit watchdog-mux does not exist", "a Proxmox VE node", "systemctl status watchdog-mux", "")
	case !w.units["watchdog-mux"].Running():
		return refuse("watchdog-mux is not running", "watchdog-mux running since the boot", "systemctl status watchdog-mux; journalctl -u watchdog-mux",
			"reboot the node. Never restart watchdog-mux on a node with HA guests")
	case w.units["watchdog"].Running():
		return refuse("the watchdog service is running and uses /dev/watchdog", "watchdog-mux as the only user of the watchdog", "systemctl status watchdog",
			"remove the package watchdog")
	case w.systemd != "":
		return refuse("systemd uses the watchdog: "+w.systemd, "watchdog-mux as the only user of the watchdog", "grep -r RuntimeWatchdogSec /etc/systemd/system.conf*",
			"remove the RuntimeWatchdogSec line and reboot the node")
	case !w.device:
		return refuse("/dev/watchdog does not exist", "a watchdog device", "ls -l /dev/watchdog; dmesg | grep -i watchdog",
			"choose a module that the hardware supports, or softdog")
	}
	return nil
}

// decide writes the choice down. The module that watches is never exchanged while the node runs.
func (w watchState) decide(t module.Target, args watchdogArgs) []module.Change {
	host := t.Host().Name
	if args.Module == "" || args.Module == w.configured {
		if args.Module != "" && (args.Module == defaultWatchdog) != (w.identity == "Software Watchdog") {
			t.Output().Found(finding.Finding{
				Subject: "the watchdog", Host: host, State: finding.Pending,
				Text: fmt.Sprintf("%s is configured, but %q stays active until the node reboots", args.Module, w.identity),
			})
		}
		return nil
	}
	return []module.Change{{
		ID: host + "/watchdog", Host: host, Action: module.Update, Summary: fmt.Sprintf("choose %s as the watchdog of %s after the next reboot", args.Module, host),
		Before: map[string]any{"module": w.configured}, After: map[string]any{"module": args.Module},
		Apply: func(ctx context.Context, t module.Target) error {
			command := transport.Command{Script: chooseWatchdog, Argv: []string{watchdogFile, args.Module}, Mutates: true, Timeout: 30 * time.Second}
			err := members.Do(ctx, t, host, command)
			if err == nil {
				t.Warn(host, "the new watchdog takes effect when the node reboots")
			}
			return err
		},
	}}
}

// chooseWatchdog puts one line into the file and leaves the others.
var chooseWatchdog = safefile.Script("choose the watchdog", `chosen() {
	if [ -e "$1" ]; then grep -av '^[[:space:]]*WATCHDOG_MODULE=' "$1" || [ $? -eq 1 ] || return; fi
	echo "WATCHDOG_MODULE=$2"
}
rewrite "$1" chosen "$@"`)
