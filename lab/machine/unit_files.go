package machine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// loadUnitFiles makes units of the files in /etc/systemd/system, which is what daemon-reload is for. Their ExecStart runs
// as a process of the machine.
func (m *Machine) loadUnitFiles() int {
	m.forgetRemovedUnits()
	list, err := m.FS.ReadDir("/etc/systemd/system")
	if err != nil {
		return 0
	}
	for _, entry := range list {
		if !strings.HasSuffix(entry.Name, ".service") && !strings.HasSuffix(entry.Name, ".timer") || !entry.Mode.IsRegular() {
			continue
		}
		content, err := m.FS.ReadFile("/etc/systemd/system/" + entry.Name)
		if err != nil {
			continue
		}
		u, known := m.Unit(entry.Name)
		if known && u.OnStart != nil {
			continue
		}
		m.AddUnit(m.unitFromFile(entry.Name, string(content)))
		if added := m.units.find(entry.Name); !known && added != nil {
			m.units.mu.Lock()
			added.fromFile = true
			m.units.mu.Unlock()
		}
	}
	return 0
}

// forgetRemovedUnits drops the inactive units whose files are gone.
func (m *Machine) forgetRemovedUnits() {
	m.units.mu.Lock()
	defer m.units.mu.Unlock()
	m.units.list = slices.DeleteFunc(m.units.list, func(u *unit) bool {
		if !u.fromFile || u.Active != "inactive" {
			return false
		}
		_, err := m.disk.Lstat("/etc/systemd/system/" + u.Name)
		return err != nil
	})
}

// unitFromFile reads the few settings that matter here.
func (m *Machine) unitFromFile(name, content string) Unit {
	settings := map[string]string{}
	for line := range strings.Lines(content) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			settings[key] = value
		}
	}
	u := Unit{Name: name, Description: settings["Description"], Oneshot: settings["Type"] == "oneshot", Static: !strings.Contains(content, "[Install]")}
	command := strings.TrimLeft(settings["ExecStart"], "-@:+!")
	u.Command = command
	run := func(ctx context.Context, line string) error {
		ctx = m.ofUnit(ctx, name)
		code := m.Exec(ctx, Proc{Argv: []string{"/bin/sh", "-c", "exec " + line}, Env: map[string]string{"PATH": defaultPath}})
		if a := attemptOf(ctx); code != 0 && (a == nil || !a.incomplete.Load() || m.expected.Load().Faulty()) {
			return fmt.Errorf("%s: exit %d", line, code)
		}
		return nil
	}
	switch {
	case u.Oneshot && command != "":
		u.OnStart = func(ctx context.Context) error { return run(ctx, command) }
	case command != "":
		words := strings.Fields(command)
		u.untried = !strings.HasPrefix(name, "pxrun")
		u.OnStart = func(ctx context.Context) error {
			ctx = m.ofUnit(ctx, name)
			if _, err := lookup(m.FS.View, words[0], defaultPath); err != nil && !m.passesOver(ctx, words[0]) {
				return fmt.Errorf("%s: %w", words[0], err)
			}
			if attemptOf(ctx) != nil {
				m.NotTried("the program of " + name)
			}
			return nil
		}
	}
	if reload := settings["ExecReload"]; reload != "" {
		u.OnReload = func(context.Context) error { m.NotTried("the reload of " + name); return nil }
	}
	if restart := settings["Restart"]; restart == "always" || restart == "on-failure" {
		pause, _ := duration(settings["RestartSec"])
		u.RestartAfter, u.restartsAlways, u.limitsStarts = cmp.Or(pause, 100*time.Millisecond), restart == "always", true
	}
	u.before = settings["Before"]
	wants := []string{"sysinit.target.wants", "multi-user.target.wants", "timers.target.wants"}
	u.Enabled = slices.ContainsFunc(wants, func(dir string) bool {
		_, err := m.FS.Lstat("/etc/systemd/system/" + dir + "/" + name)
		return err == nil
	})
	return u
}
