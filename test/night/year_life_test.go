package night_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// publishUpdates gives a year about six kernels, and other updates in about twelve further weeks.
func (y *year) publishUpdates(week int) {
	kernel := y.chance(10) || week == 1 || y.busy
	if !kernel && !y.chance(25) {
		return
	}
	name := pickOne(y, "pve-manager", "pve-manager", "pve-container", "qemu-server", "pve-qemu-kvm", "libc6", "pve-docs")
	present, _ := y.lab.Machine("pve1").Installed(name)
	if y.versions[name] == "" {
		y.versions[name] = present.Version
	}
	y.versions[name] = nextVersion(y.versions[name])
	updates := []string{name + "=" + y.versions[name]}
	if kernel {
		y.kernel = fmt.Sprintf("6.17.%d-1", 20+week)
		updates = append(updates, "proxmox-kernel-6.17="+y.kernel)
		y.count("weeks with a kernel")
	}
	y.count("weeks with updates", updates)
	require.NoError(y.t, y.lab.AddUpdates(y.hosts, updates...))
}

func nextVersion(version string) string {
	head := strings.TrimRight(version, "0123456789")
	last, _ := strconv.Atoi(version[len(head):])
	return head + strconv.Itoa(last+1)
}

// live does what people do to a cluster without a thought of its upgrades. It reports whether anything has happened.
func (y *year) live() bool {
	ids := lists.Filter(slices.Sorted(maps.Keys(y.guests)), func(id int) bool { return !y.guests[id].permanent })
	switch roll := y.random.IntN(100); {
	case roll < 10 && len(ids) < 3*len(y.workers):
		require.NoError(y.t, y.lab.AddGuest(y.t.Context(), pickOne(y, y.workers...), y.drawGuest().Spec))
	case roll < 17 && len(ids) > 1:
		y.removeGuest(y.guests[pickOne(y, ids...)])
	case roll < 22:
		r := y.guests[pickOne(y, ids...)]
		y.switchGuest(r)
	case roll < 32 && y.sleeper != "":
		y.switchSleeper()
	default:
		return false
	}
	clear(y.refusedLastNight)
	return true
}

func (y *year) removeGuest(r *resident) {
	if y.isUnderHA(r) {
		y.removeFromHA(r)
	}
	y.onGuest(r, "guests removed", "%[1]s stop %[2]d; %[1]s destroy %[2]d")
	delete(y.guests, r.ID)
}

func (y *year) switchGuest(r *resident) {
	r.Running = !r.Running
	verb := map[bool]string{true: "start", false: "stop"}[r.Running]
	y.count("guests started or stopped", verb, r.ID)
	y.shell(y.nodeOf(r.ID), fmt.Sprintf("%[1]s set %[2]d --onboot 0 && %[1]s %[3]s %[2]d", r.tool(), r.ID, verb))
	if y.isUnderHA(r) {
		y.awaitHA()
	}
}

func (y *year) nodeOf(id int) string {
	return lists.First(y.lab.Guests().List(), func(s guest.State) bool { return s.ID == id }).Node
}

// switchSleeper switches the spare node on, or off if it has no guests.
func (y *year) switchSleeper() {
	m := y.lab.Machine(y.sleeper)
	switch {
	case y.asleep:
		m.PowerOn()
	case slices.ContainsFunc(y.lab.Guests().List(), func(s guest.State) bool { return s.Node == y.sleeper }):
		return
	default:
		m.Shutdown(false)
	}
	y.asleep = !y.asleep
	y.count("nodes switched off or on", "off:", y.asleep)
	<-time.After(3 * time.Minute)
}

// breakSomething injects about two real faults a year, too late for a warning. Each lasts until the admin hears of it.
func (y *year) breakSomething() {
	if !y.chance(4) || y.broken != nil {
		return
	}
	f := lab.Fault{Kind: pickOne(y, "apt-401", "apt-away", "sshd-refuse", "pveproxy-down"), Target: pickOne(y, y.workers...)}
	f.ID = y.addFault(f)
	y.broken = &f
	y.count("real faults", f)
}
