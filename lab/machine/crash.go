package machine

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"
)

// CrashUnit ends a daemon by a signal, and lets systemd restart it if its unit says so.
func (m *Machine) CrashUnit(name string, by Signal) {
	state, _ := m.Unit(name)
	if state.OnCrash != nil {
		state.OnCrash(by)
	}
	m.KillUnit(name, by)
	m.ScheduleRestart(name)
}

const awaitsRestart = "auto-restart"

// hitsStartLimit counts a restart. systemd permits five starts in ten seconds.
func (m *Machine) hitsStartLimit(u *unit) bool {
	now := m.clock.Elapsed()
	m.units.mu.Lock()
	defer m.units.mu.Unlock()
	u.recentStarts = slices.DeleteFunc(append(u.recentStarts, now), func(at time.Duration) bool { return now-at > 10*time.Second })
	return len(u.recentStarts) >= 5
}

// UnitFlaw is what a daemon does wrong after each start.
type UnitFlaw struct {
	// CrashesAfter is how long it runs, and ReadyAfter how long it is shown as starting. Zero is no flaw.
	CrashesAfter, ReadyAfter time.Duration
}

// SetUnitFlaw takes effect at the unit's next start.
func (m *Machine) SetUnitFlaw(name string, flaw UnitFlaw) {
	m.units.mu.Lock()
	defer m.units.mu.Unlock()
	if m.units.flaws == nil {
		m.units.flaws = map[string]UnitFlaw{}
	}
	m.units.flaws[canonicalUnit(name)] = flaw
}

func (m *Machine) showFlaw(u *unit) {
	m.units.mu.Lock()
	name, flaw, invocation := u.Name, m.units.flaws[u.Name], u.Invocation
	m.units.mu.Unlock()
	later := func(d time.Duration, active string, f func()) {
		m.clock.AfterFunc(d, func() {
			if now, _ := m.Unit(name); now.Invocation == invocation && now.Active == active {
				f()
			}
		})
	}
	if flaw.ReadyAfter > 0 {
		m.SetUnitState(name, "activating", "start", "success")
		later(flaw.ReadyAfter, "activating", func() { m.SetUnitState(name, "active", "running", "success") })
	}
	if flaw.CrashesAfter > 0 {
		later(flaw.CrashesAfter, "active", func() {
			m.ExitUnit(name, 1)
			m.ScheduleRestart(name)
		})
	}
}

// ScheduleRestart does to a failed unit what Restart=on-failure does.
func (m *Machine) ScheduleRestart(name string) {
	state, _ := m.Unit(name)
	u := m.units.find(name)
	if u == nil || state.RestartAfter == 0 {
		return
	}
	if state.limitsStarts && m.hitsStartLimit(u) {
		m.SetUnitState(name, "failed", "failed", state.Result)
		return
	}
	m.SetUnitState(name, "activating", awaitsRestart, state.Result)
	m.clock.AfterFunc(state.RestartAfter, func() {
		if now, _ := m.Unit(name); now.Sub != awaitsRestart { // it was stopped or started, or the power went
			return
		}
		m.setState(u, func(s *UnitState) { s.Restarts++ })
		count := strconv.Itoa(state.Restarts + 1)
		text := fmt.Sprintf("%s: Scheduled restart job, restart counter is at %s.", state.Name, count)
		m.logUnit(state.Name, 6, text, map[string]string{"MESSAGE_ID": messageRestart, "N_RESTARTS": count})
		_ = m.StartUnit(context.Background(), name) // its state shows the outcome
	})
}

func (s Signal) crashes() bool { return s == SIGKILL || s == SIGSEGV || s == SIGABRT }

// daemonSignalled is daemonKilled for the signals that no daemon survives.
func (m *Machine) daemonSignalled(pid int, by Signal) {
	if by.crashes() {
		m.daemonKilled(pid, by)
	}
}

// daemonKilled ends the unit of a killed daemon.
func (m *Machine) daemonKilled(pid int, by Signal) {
	for _, u := range m.Units() {
		switch {
		case u.MainPID != pid || pid == 0 || u.Transient:
		case by.crashes():
			m.CrashUnit(u.Name, by)
		default:
			m.KillUnit(u.Name, by)
			if u.restartsAlways {
				m.ScheduleRestart(u.Name)
			}
		}
	}
}

// LogKernel adds messages of the kernel to the journal.
func (m *Machine) LogKernel(priority int, texts ...string) {
	for _, text := range texts {
		m.Log(Entry{Ident: "kernel", Priority: priority, Text: text})
	}
}

// LogSegfault writes what the kernel says of a bad access by a process without a handler.
func (m *Machine) LogSegfault(command string, pid int) {
	m.LogKernel(6, fmt.Sprintf("%s[%d]: segfault at 8 ip 00007f3a5c2a91d4 sp 00007ffd1c0e4b50 error 4 "+
		"in libc.so.6[7f3a5c228000+165000] likely on CPU 1 (core 1, socket 0)", command, pid))
}

// LogOutOfMemory writes that the kernel has killed a process in a unit's control group.
func (m *Machine) LogOutOfMemory(group, command string, pid int, bytes int64) {
	m.LogKernel(4, command+" invoked oom-killer: gfp_mask=0x140cca(GFP_HIGHUSER_MOVABLE|__GFP_COMP), order=0, oom_score_adj=0")
	m.LogKernel(6, fmt.Sprintf("oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=/,mems_allowed=0,"+
		"global_oom,task_memcg=%s,task=%s,pid=%d,uid=0", group, command, pid))
	m.LogKernel(3, fmt.Sprintf("Out of memory: Killed process %d (%s) total-vm:%dkB, anon-rss:%[3]dkB, "+
		"file-rss:0kB, shmem-rss:0kB, UID:0 pgtables:2816kB oom_score_adj:0", pid, command, bytes>>10))
	unit := path.Base(group)
	text := unit + ": A process of this unit has been killed by the OOM killer."
	m.logUnit(unit, 5, text, map[string]string{"MESSAGE_ID": messageOutOfMemory})
	m.LogResult(unit, "oom-kill")
}
