package lab_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const update = "apt-get update; " + upgradeAll

func withTwoGuests(h *lab.HostSpec) {
	h.Guests = []guest.Spec{{ID: 100, Running: true, Agent: true}, {ID: 200, Type: "lxc", Running: true}}
}

func TestScenarioTraces(t *testing.T) {
	const traces = `sleep 120; journalctl -o cat; cat /etc/pve/.rrd /var/log/pve/tasks/index; ls /run/qemu-server
systemctl --failed
echo '{"execute":"guest-ping"}' | socat -t 1 - UNIX-CONNECT:/run/qemu-server/100.qga,shut-none`
	const cleanups = "sleep 5; journalctl -t qmeventd -o json --output-fields=_CMDLINE"
	for _, c := range []struct{ kind, value, script, has, lacks string }{
		{kind: "guest-crash", value: "vm", has: `segfault.*unregistering.*Finished cleanup for 100`, lacks: `100\.pid`},
		{kind: "guest-kill", value: "100", has: `100.scope: Deactivated.*cleanup`, lacks: `segfault|reset by peer`},
		{kind: "guest-crash", has: `pve-container@200.service: Failed.*@200.service +loaded +failed`, lacks: `cleanup`},
		{kind: "guest-oom", has: `100.scope: Failed with result 'oom-kill'`, lacks: `scope: Deactivated`},
		{kind: "guest-io-error", has: `guest100:io-error.*100\.pid`, lacks: `"return"`},
		{kind: "guest-io-error", script: "qm status 100", has: `^status: io-error`, lacks: `status: running`},
		{kind: "guest-internal-error", has: `KVM internal error.*guest100:internal-error`, lacks: `cleanup`},
		{kind: "guest-agent-silent", has: `guest100:running`, lacks: `"return"`},
		{kind: "guest-poweroff", value: "vm", has: `tap100i0: left.*guest100:stopped`, lacks: `UPID\S+:100:`},
		{kind: "guest-reboot", value: "vm", has: `"return"`, lacks: `cleanup`},
		{kind: "guest-reboot", value: "ct", has: `@200.service: Deactivated.*guest200:running`, lacks: `UPID\S+:200:`},
		{kind: "daemon-crash", value: "pve-cluster", has: `11/SEGV.*counter is at 1.*guest100:running`, lacks: `Stopping`},
		{kind: "reboot", has: `System is rebooting.*Journal stopped.*qmshutdown:100`, lacks: `Failed`},
		{kind: "reset", has: `Journal started.*Journal started`, lacks: `Journal stopped|Failed|cleanup`},
		{kind: "guest-poweroff", value: "vm", script: cleanups, has: `qm cleanup 100 1 1"`, lacks: `100 . 0"`},
		{kind: "guest-kill", value: "vm", script: cleanups, has: `qm cleanup 100 0 0"`, lacks: `100 1 ."`},
		{script: "qm shutdown 100; " + cleanups, has: `qm cleanup 100 1 1"`, lacks: `100 . 0"`},
		{script: "qm stop 100; " + cleanups, has: `qm cleanup 100 1 0"`, lacks: `100 . 1"`},
		{script: "kill $(cat /run/qemu-server/100.pid); " + cleanups, has: `qm cleanup 100 1 0"`, lacks: `100 . 1"`},
		{script: "vzdump 100 200 --mode stop", has: `qmshutdown:100.*guest200:running`, lacks: `start:[12]00`},
		{script: "vzdump 100 & sleep 3; qm stop 100", has: `VM is locked \(backup\)`, lacks: `cleanup`},
		{script: "qm stop 100; vzdump 100 & sleep 3; qm start 100; wait; qm status 100", has: `status: running`, lacks: `already`},
		{script: "qm stop 100; qm set 100 --lock backup; pvesh create /nodes/pve1/startall; qm start 100", has: `guest100:running`, lacks: `locked`},
		{script: "systemctl stop pve-cluster; vzdump 100; systemctl start pve-cluster", has: `Connection refused`, lacks: `unable to find`},
		{script: "qm stop 100; vzdump 100 & sleep 3; qm shutdown 100 --skiplock 1", has: `qmshutdown:100\S+ OK`, lacks: `powerdown failed`},
		{script: "qm stop 100; sleep 5; vzdump 100", has: `Finished cleanup.*Finished cleanup`, lacks: `qmstart`},
	} {
		t.Run(c.kind+" "+c.value+c.script, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, run := upgradable(t, "9.1.8", withTwoGuests)
				if c.kind != "" {
					addFault(t, l, lab.Fault{Kind: c.kind, Target: "pve1", Value: c.value})
					require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
				}
				out, _ := run(c.script + "\n" + traces)
				require.Regexp(t, "(?s)"+c.has, out)
				require.NotRegexp(t, c.lacks, out)
			})
		})
	}
}

func TestARebootEndsAVMThatMayNotReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, run := upgradable(t, "9.1.8", withTwoGuests)
		run("qm shutdown 100; sleep 5; echo 'reboot: 0' >>/etc/pve/qemu-server/100.conf; qm start 100")
		addFault(t, l, lab.Fault{Kind: "guest-reboot", Target: "pve1", Value: "vm"})
		require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
		out, _ := run("qm status 100; journalctl -t qmeventd -n 1 --since -6min -o json")
		require.Regexp(t, `(?s)^status: stopped.*qm cleanup 100 1 1"`, out)
	})
}

func TestTheTaskLogRotatesAndKeepsWhatAResetCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, run := upgradable(t, "9.1.8", withTwoGuests)
		addFault(t, l, lab.Fault{Kind: "reset", Target: "pve1", Phase: "guest:stop"})
		run("seq 12000 >/var/log/pve/tasks/index; qm shutdown 100")
		require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
		out, _ := run("cd /var/log/pve/tasks; grep qmshutdown active index.1 index")
		require.Regexp(t, `^active:\S+ 1 \w{8} unexpected status\nindex.1:\S+ \w{8} unexpected status\n$`, out)
	})
}

func TestScenarioAFaultComesWithAPackage(t *testing.T) {
	steps := []string{"reboot", "qm start 100", update, "reboot", "pct start 200", "qm start 100", "sleep 3600"}
	for name, c := range map[string]struct {
		fault lab.Fault
		step  int
	}{
		"installation":    {lab.Fault{Package: "pve-manager"}, 2},
		"boot":            {lab.Fault{Package: "pve-manager=9.2.2", Phase: "boot:done"}, 3},
		"any guest":       {lab.Fault{Package: "pve-manager", Phase: "guest:arrived"}, 4},
		"a VM":            {lab.Fault{Package: "pve-manager", Phase: "guest:arrived:vm"}, 5},
		"later":           {lab.Fault{Package: "pve-manager", After: time.Hour}, 6},
		"another version": {lab.Fault{Package: "pve-manager=9.2.3"}, len(steps)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, run := upgradable(t, "9.1.8", withTwoGuests)
				c.fault.Kind = "kernel-oops"
				addFault(t, l, c.fault)
				for i, step := range steps {
					run(step)
					require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
					require.Equal(t, i >= c.step, l.Faults()[0].Hits == 1, "after step %d", i)
				}
			})
		})
	}
}

func TestASymptomEndsWithItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, run := upgradable(t, "9.1.8", withTwoGuests)
		addFault(t, l, lab.Fault{Kind: "guest-io-error", Package: "pve-manager=9.1.8", Match: "pveversion"})
		run("pveversion")
		require.Empty(t, l.Guests().Where(100))
		run(update)
		require.NotEmpty(t, l.Guests().Where(100))
	})
}
