package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

const (
	// UnitDir is where the units are installed.
	UnitDir    = "/etc/systemd/system"
	runtimeDir = "/run/systemd/system"
	// idleWithin is how long a tick that starts nothing may take.
	idleWithin = 2 * time.Second
)

// HasSystemd reports whether systemd manages this machine.
func HasSystemd() bool {
	_, err := os.Stat(runtimeDir)
	return err == nil
}

// Installed lists the services of all sites on this machine.
func Installed() (all []Spec) {
	files, _ := filepath.Glob(filepath.Join(UnitDir, namePrefix+"*.service")) // the pattern is valid
	if packagedInUse() {
		files = append(files, filepath.Join(PackageUnitDir, Packaged().Service().Name))
	}
	for _, file := range files {
		text, _ := os.ReadFile(file) // everybody can read ours
		if s, ok := parseService(Unit{filepath.Base(file), string(text)}); ok {
			all = append(all, s)
		}
	}
	return all
}

// Ticking reports whether the service's timer runs, and will after a reboot.
func Ticking(ctx context.Context, s Spec) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	state, _ := systemctl(ctx, "is-active", s.Timer().Name) // without D-Bus only root gets an answer
	return s.enabled() && state != "inactive" && state != "failed"
}

func (s Spec) enabled() bool {
	_, err := os.Stat(filepath.Join(UnitDir, "timers.target.wants", s.Timer().Name))
	return err == nil
}

// LastTickFailed reports whether systemd says that the service has failed.
func LastTickFailed(ctx context.Context, s Spec) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	_, err := systemctl(ctx, "is-failed", s.Service().Name)
	return err == nil
}

// Install writes the units and starts the timer. A run that is under way goes on with its old settings.
func Install(ctx context.Context, s Spec) error {
	if err := s.makeStateDir(ctx); err != nil {
		return err
	}
	units := []Unit{s.Service(), s.Timer()}
	for _, u := range units {
		if resolve(filepath.Join(UnitDir, u.Name)) == os.DevNull {
			return fmt.Errorf("%s is masked\nTo unmask it: systemctl unmask %[1]s", u.Name)
		}
	}
	for _, u := range units {
		if err := safefile.WriteFile(filepath.Join(UnitDir, u.Name), []byte(u.Text), 0o644, renameio.IgnoreUmask()); err != nil {
			return err
		}
	}
	_, err := systemctl(ctx, "enable", "--now", s.Timer().Name) // it reloads the units
	return err
}

// Uninstall stops the timer and removes the units. It leaves those of a run that is under way, which would lose its timeouts.
func Uninstall(ctx context.Context, s Spec) error {
	timer, service := s.Timer().Name, s.Service().Name
	if _, err := os.Lstat(filepath.Join(UnitDir, timer)); err == nil || s.enabled() {
		if _, err := systemctl(ctx, "disable", "--now", timer); err != nil {
			return err
		}
	}
	if err := awaitIdle(ctx, service); err != nil {
		return err
	}
	_, _ = systemctl(ctx, "reset-failed", service) // an error unless it had failed
	if err := errors.Join(os.RemoveAll(filepath.Join(UnitDir, timer)), os.RemoveAll(filepath.Join(UnitDir, service))); err != nil {
		return err
	}
	_, err := systemctl(ctx, "daemon-reload")
	return err
}

func awaitIdle(ctx context.Context, unit string) error {
	for limit := time.After(idleWithin); ; {
		state, err := systemctl(ctx, "show", "--value", "-p", "ActiveState", unit)
		if err != nil || state == "inactive" || state == "failed" {
			return err
		}
		select {
		case <-time.After(idleWithin / 10):
		case <-limit:
			return fmt.Errorf("the timer is off, but a run is in progress: repeat this command when the run has finished\n"+
				"To stop the run after its current change: systemctl stop %s", unit)
		}
	}
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "systemctl", append([]string{"--no-ask-password"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), err
}
