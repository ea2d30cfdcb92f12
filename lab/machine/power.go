package machine

import (
	"context"
)

// power is a machine's state.
type power int

const (
	off power = iota
	booting
	running
	stopping
)

// Up reports whether the operating system runs. While it does not, nothing answers.
func (m *Machine) Up() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.power == running || m.power == stopping
}

// Powered reports whether the machine has power, whether or not its operating system runs.
func (m *Machine) Powered() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.power != off
}

// Accepting reports whether the machine's sshd takes new connections.
func (m *Machine) Accepting() bool {
	m.mu.Lock()
	up := m.power == running
	m.mu.Unlock()
	state, ok := m.Unit("ssh.service")
	return up && ok && state.Active == "active"
}

// ShuttingDown reports whether the machine goes down in order, and whether to boot again: what the jobs that systemd has
// queued tell a unit that is being stopped.
func (m *Machine) ShuttingDown() (down, reboot bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.power == stopping, m.power == stopping && m.rebooting
}

// OnPower adds a function that hears when the machine comes up (after its units are started) and when it goes down.
func (m *Machine) OnPower(f func(up bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onPower = append(m.onPower, f)
}

func (m *Machine) tellPower(up bool) {
	m.mu.Lock()
	list := m.onPower
	m.mu.Unlock()
	for _, f := range list {
		f(up)
	}
}

// Boot is how a machine comes up.
type Boot struct {
	// Kernel is the one that runs from now on; "" is the one that ran before.
	Kernel string
	// Stuck ends it here: nothing answers until somebody switches the power off and on.
	Stuck bool
}

// OnBoot sets what decides how the machine comes up, when firmware and boot loader have had their time and before the first unit
// is started. It may take time of its own, until ctx ends with the power. An error leaves the machine stuck.
func (m *Machine) OnBoot(f func(ctx context.Context) (Boot, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onBoot = f
}

// PowerOff cuts the power: every process dies at once, no unit is stopped in order.
func (m *Machine) PowerOff() {
	m.mu.Lock()
	was := m.power
	m.power = off
	if m.endBoot != nil {
		m.endBoot()
	}
	m.mu.Unlock()
	if was == off {
		return
	}
	m.killAll()
	m.units.lost()
	m.tellPower(false)
}

// PowerOn starts a machine that is off. It returns at once; the boot takes Options.BootTime.
func (m *Machine) PowerOn() {
	m.mu.Lock()
	if m.power != off || m.closed {
		m.mu.Unlock()
		return
	}
	m.power = booting
	ctx, end := context.WithCancel(context.Background())
	m.endBoot = end
	m.wg.Go(func() { // with the lock held, so that Close either forbids it or waits for it
		defer end()
		m.boot(ctx)
	})
	m.mu.Unlock()
}

// boot waits for the firmware and the kernel, then starts the enabled units in the order in which they were added.
func (m *Machine) boot(ctx context.Context) {
	if m.clock.Sleep(ctx, m.opt.BootTime) != nil {
		return
	}
	m.mu.Lock()
	decide := m.onBoot
	m.mu.Unlock()
	var way Boot
	if decide != nil {
		var err error
		if way, err = decide(ctx); err != nil || way.Stuck {
			return
		}
	}
	m.mu.Lock()
	if m.power != booting || ctx.Err() != nil {
		m.mu.Unlock()
		return
	}
	if way.Kernel != "" {
		m.opt.Kernel = way.Kernel
	}
	m.power = running
	m.bootID, m.upgradedFrom = m.uuid(), ""
	m.bootedAt, m.upSince = m.clock.Elapsed(), m.opt.Wall()
	m.mu.Unlock()
	m.logBoot(m.Now())
	m.clearRun()
	m.loadUnitFiles()
	for _, name := range m.units.enabled() {
		if u := m.units.find(name); u != nil && u.BootDelay > 0 && m.clock.Sleep(ctx, u.BootDelay) != nil {
			return
		}
		if ctx.Err() != nil || !m.Up() { // it may be up again by another boot
			return
		}
		_ = m.StartUnit(context.WithoutCancel(ctx), name) // a unit that fails does not stop the boot; its state shows it
	}
	if ctx.Err() == nil {
		m.tellPower(true)
	}
}

// Shutdown stops the units in reverse order, ends all processes and leaves the machine off, or boots it again. It
// returns at once.
func (m *Machine) Shutdown(reboot bool) {
	m.mu.Lock()
	if m.power != running || m.closed {
		m.mu.Unlock()
		return
	}
	m.power, m.rebooting = stopping, reboot
	defer m.mu.Unlock()
	boot := m.bootID
	over := func() bool { // the power was cut and restored meanwhile
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.power == booting || m.bootID != boot
	}
	m.wg.Go(func() {
		m.logShutdown(reboot)
		if m.stopUnits(context.Background(), over); over() {
			return
		}
		m.unmountLocks()
		if m.clock.Sleep(context.Background(), m.opt.ShutdownTime) != nil || over() {
			return
		}
		m.logJournald(m.Now(), messageJournalStopped, "Journal stopped")
		m.PowerOff()
		if reboot {
			m.PowerOn()
		}
	})
}

// unmountLocks leaves /run/lock empty while open sessions still run commands. In Debian 13 it is a mount unit that conflicts with
// umount.target (systemd 257, run-lock.mount); in Debian 12 it stays mounted.
func (m *Machine) unmountLocks() {
	if m.BootedDebian() == "bookworm" {
		return
	}
	_ = m.FS.RemoveAll("/run/lock")
	_ = m.FS.MkdirAll("/run/lock", 0o755)
}

// Reboot is Shutdown(true).
func (m *Machine) Reboot() { m.Shutdown(true) }

// clearRun empties /run, /tmp and the control groups, which live in memory on a real machine.
func (m *Machine) clearRun() {
	for _, dir := range []string{"/run", "/tmp", unitGroups} {
		list, err := m.disk.ReadDir(dir)
		if err != nil {
			continue
		}
		for _, entry := range list {
			_ = m.FS.RemoveAll(dir + "/" + entry.Name)
		}
	}
	for _, dir := range runDirs {
		_ = m.FS.MkdirAll(dir, 0o755)
	}
}
