package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// serviceFaults are what an update can do to a service. Each restarts the service, as a package's script does.
func serviceFaults(add addKind) {
	add("service-restart", "a service is restarted, and runs again", "unit", true, restartService)
	add("service-loop", "a service exits with an error after each start", "unit and lifetime: shop:20s (default: 1s)", true,
		flawService("1s", func(d time.Duration) machine.UnitFlaw { return machine.UnitFlaw{CrashesAfter: d} }))
	add("service-slow", "a service needs long for each start", "unit and duration: shop:5m (default: 130s)", true,
		flawService("130s", func(d time.Duration) machine.UnitFlaw { return machine.UnitFlaw{ReadyAfter: d} }))
	add("service-broken", "each start of a service fails", "unit", true, breakService)
	add("service-renamed", "a service in /etc/systemd/system is replaced by one with another name", "old and new name: agent-1:agent-2", true, renameService)
}

func restartService(ctx context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	return nil, h.machine.RestartUnit(ctx, f.Value)
}

func flawService(usual string, flaw func(time.Duration) machine.UnitFlaw) strike {
	return func(ctx context.Context, l *Lab, h *host, f Fault) (func() error, error) {
		name, text, _ := strings.Cut(f.Value, ":")
		d, err := time.ParseDuration(cmp.Or(text, usual))
		if err != nil || d <= 0 {
			return nil, fmt.Errorf("invalid duration %q", text)
		}
		h.machine.SetUnitFlaw(name, flaw(d))
		return func() error {
			h.machine.SetUnitFlaw(name, machine.UnitFlaw{})
			return restartIfUp(l, h, name)
		}, h.machine.RestartUnit(ctx, name)
	}
}

func breakService(ctx context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	if _, known := h.machine.Unit(f.Value); !known {
		return nil, &machine.ErrUnitNotFound{Name: f.Value}
	}
	h.machine.BreakUnit(f.Value, "its configuration is invalid")
	_ = h.machine.RestartUnit(ctx, f.Value) // its failure is the fault
	return func() error {
		h.machine.BreakUnit(f.Value, "")
		return restartIfUp(l, h, f.Value)
	}, nil
}

func restartIfUp(l *Lab, h *host, name string) error {
	if _, known := h.machine.Unit(name); !known || !h.machine.Up() {
		return nil
	}
	return h.machine.RestartUnit(l.ctx, name)
}

func renameService(ctx context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	old, name, _ := strings.Cut(f.Value, ":")
	if old == "" || name == "" {
		return nil, errors.New("service-renamed needs two names, as in agent-1:agent-2")
	}
	const script = `cd /etc/systemd/system && test -f "$1.service" && systemctl disable --now "$1" && mv "$1.service" "$2.service" &&
systemctl daemon-reload && systemctl enable --now "$2"`
	if h.machine.Exec(ctx, machine.Proc{Argv: []string{"/bin/sh", "-c", script, "sh", old, name}, Dir: "/"}) != 0 {
		return nil, fmt.Errorf("%s.service is not in /etc/systemd/system, or does not start", old)
	}
	return nil, nil //nolint:nilnil // the new name stays
}
