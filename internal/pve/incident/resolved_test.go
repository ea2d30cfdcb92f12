package incident

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func installs(at int, name, version string) func(*world) {
	return func(w *world) {
		w.pve1.text["i_packages"] += fmt.Sprintf("%s upgrade %s:amd64 0 %s\n", second(at).Add(time.Hour).Format(time.DateTime), name, version)
	}
}

func TestOnlyTheSameSuccessClosesAFailedTask(t *testing.T) {
	const backup, start = "backup:pve1:100", "start:pve1:vm100"
	fails := backsUp(99, toNAS, 100, "timeout")
	succeeds := backsUp(900, toNAS, 100, "")
	startFails := runs(99, "qmstart:100", "start failed")
	container := func(w *world) { w.report.GuestList = append(w.report.GuestList, health.Guest{ID: 200, Type: "ct"}) }
	boots := func(kernel string) func(*world) {
		return inOrder(installs(70, "proxmox-kernel-6.17.4-1-pve-signed", "6.17.4-1"), func(w *world) {
			w.pve1.rebootByPxrun(300)
			w.pve1.Kernel = kernel
		})
	}
	tell(t, []story{
		{name: "the same job", after: inOrder(fails, succeeds)},
		{name: "by hand", after: inOrder(fails, backsUp(900, "100 --mode snapshot --storage nas", 100, ""))},
		{name: "the guest has left", after: inOrder(fails, backsUp(900, "--storage nas --all 1", 102, ""))},
		{name: "only a container is left", want: backup, after: inOrder(container, fails, backsUp(900, toNAS, 200, ""))},
		{name: "another guest's job", want: backup, after: inOrder(fails, backsUp(900, "102 --storage nas", 102, ""))},
		{name: "another storage", want: backup, after: inOrder(fails, backsUp(900, toLocal, 100, ""))},
		{name: "another mode", want: backup, after: inOrder(fails, backsUp(900, toNAS+" --mode stop", 100, ""))},
		{name: "it fails again", want: backup, after: inOrder(fails, succeeds, backsUp(1000, toNAS, 100, "timeout"))},
		{name: "a downgrade", want: backup, after: inOrder(fails, installs(300, "pve-qemu-kvm", "10.0.2-4"), succeeds)},
		{name: "an unrelated package", after: inOrder(fails, installs(300, "htop", "3"), succeeds)},
		{name: "the old kernel", want: backup, after: inOrder(fails, boots("6.14.8-2-pve"), succeeds)},
		{name: "the new kernel", after: inOrder(fails, boots("6.17.4-1-pve"), succeeds)},
		{name: "a later start", after: inOrder(startFails, runs(900, "qmstart:100", "OK"))},
		{name: "an automatic retry", want: start, after: inOrder(startFails, runs(110, "qmstart:100", "OK"))},
		{name: "a failed migration", want: start, after: inOrder(runs(98, "qmigrate:100", "aborted"), startFails, runs(900, "qmstart:100", "OK"))},
	})
}

func TestAStateThatRecoversClosesItsIncident(t *testing.T) {
	replicates := func(at int, to string) func(*world) {
		return func(w *world) {
			w.pve1.text["i_replication"] = fmt.Sprintf(`{"100":{"local/%s":{"last_sync":%d}}}`, to, second(at).Unix())
		}
	}
	answers := func(w *world) { w.pve1.text["i_agents"] = "vm100" }
	for name, c := range map[string]struct {
		kind    Kind
		subject string
		then    func(*world)
		closed  bool
	}{
		"replicated":            {Replication, "100", replicates(900, "pve2"), true},
		"replicated earlier":    {Replication, "100", replicates(20, "pve2"), false},
		"with other packages":   {Replication, "100", inOrder(installs(300, "zfs", "1"), replicates(900, "pve2")), false},
		"the agent answers":     {Agent, "vm100", answers, true},
		"the VM was reset":      {Agent, "vm100", inOrder(runs(300, "qmreset:100", "OK"), answers), false},
		"the storage is back":   {Storage, "nas", nasWorks, true},
		"the storage is dead":   {Storage, "nas", nasIsDead, false},
		"the node was rebooted": {Storage, "nas", inOrder(reboots, nasWorks), false},
		"a crashed VM runs":     {Crash, "vm100", runs(900, "qmstart:100", "OK"), false},
	} {
		w := newWorld()
		c.then(w)
		i := Incident{Name: string(c.kind) + ":pve1:" + c.subject, Kind: c.kind, Node: "pve1", At: second(99), Packages: []string{"zfs 2"}}
		require.Equal(t, c.closed, w.read(3600).Repaired(i), name)
	}
}
