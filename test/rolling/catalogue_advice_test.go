package rolling_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// repairs fix the examples that clearing the lab's faults does not fix, by the name of the example.
var repairs = map[string]cause{
	"services:pve#:pvestatd":            byCommand("systemctl enable --now pvestatd"),
	"maintenance:pve#":                  byCommand("ha-manager crm-command node-maintenance disable pve#"),
	"storage:pve#:usb#":                 byCommand("pvesm set usb# --disable 1"),
	"ceph:MDS_INSUFFICIENT_STANDBY":     byCommand("pveceph mds create --name spare"),
	"cannot_start:vm20#":                byCommand("sed -i /^net1:/d /etc/pve/qemu-server/20#.conf"),
	"next_boot:pve#:network:pending":    byCommand("rm /etc/network/interfaces.new"),
	"services:pve#:pveproxy":            byCommand("systemctl start pveproxy"),
	"configuration:pve#":                byCommand("cp /etc/pve/corosync.conf /etc/corosync/corosync.conf"),
	"infrastructure:vm20#:clients":      func(w *world, _ string) { w.must("pve1", "qm shutdown 100") },
	"next_boot:pve#:service:pve-ha-lrm": byCommand("systemctl enable pve-ha-lrm"),
	"hostname:pve#:loopback":            byCommand("echo '192.0.2.1# pve#' >/etc/hosts"),
	"scheduled_reboot:pve#":             byCommand("rm /run/systemd/shutdown/scheduled"),
	"ceph_stop:pve1":                    byCommand("ceph osd pool set vm min_size 2"),
	"ceph_unavailable": func(w *world, _ string) {
		w.must("pve2", "systemctl start ceph-mon@pve2")
		w.must("pve3", "systemctl start ceph-mon@pve3")
	},
}

// With -short, -seed draws a few of the examples.
func TestScenarioFirstAdviceOfTheCatalogue(t *testing.T) {
	t.Parallel()
	drawn := rand.New(rand.NewPCG(*seedFlag, 1)).Perm(len(examples))
	if testing.Short() {
		drawn = drawn[:3]
	}
	for _, i := range drawn {
		t.Run(checks.CheckOf(examples[i].name), func(t *testing.T) { examples[i].play(t, followsFirstAdvice) })
	}
}

// followsFirstAdvice is the story of an admin who repairs or rolls back, and takes the next option only if the repair has not helped.
func followsFirstAdvice(r exampleRun) {
	r.w.watch.end() // the fault itself may cost quorum, and the advice may stop a guest
	defer func() { r.w.watch = newWatch(r.w) }()
	r.cause(r.w, "2")
	r.w.pass(time.Minute)
	flags := []string{"--limit", "pve1,pve2", "--arg", "soak=40s"}
	code, out := r.measure(r.c.upgrade, flags...)
	repaired := false
	for followed := 0; code != done; followed++ {
		require.Less(r.t, followed, 3, "the advice does not lead to an end")
		advice := r.firstAdvice(out)
		command := advice.Command
		switch {
		case advice.RollsBack():
		case !repaired:
			r.repair()
			repaired = true
		case len(advice.Alternatives) > 0:
			command = advice.Alternatives[0]
		}
		if command == nil {
			code, out = r.measure(r.c.upgrade, flags...)
		} else {
			code, out = r.measure(r.paste, command...)
		}
	}
}

// firstAdvice requires that the advice starts with a fix.
func (r exampleRun) firstAdvice(out string) admin.Advice {
	advice := admin.FirstAdvice(r.t, out)
	require.True(r.t, advice.Repair || advice.RollsBack(), "the first advice is not a fix")
	return advice
}

func (r exampleRun) repair() {
	for _, f := range r.w.lab.Faults() {
		if f.Kind != "guests" { // clearing it would remove the guests
			require.NoError(r.t, r.w.lab.ClearFault(f.ID))
		}
	}
	if repair := repairs[r.name]; repair != nil {
		repair(r.w, "2")
	}
	r.w.pass(3 * time.Minute)
}

// paste runs a printed command outside the site's folder, and approves its plan.
func (r exampleRun) paste(words ...string) (int, string) { return r.c.asked("yes\n", words...) }

// measure runs a command, and compares the outages on the lab with the command's plan.
func (r exampleRun) measure(command func(...string) (int, string), args ...string) (int, string) {
	earlier := len(r.w.lab.Guests().Outages())
	announced := admin.Plans(r.w.lab)
	code, out := command(args...)
	r.t.Log(args, out)
	assert.Empty(r.t, announced().Violations(slices.DeleteFunc(r.w.lab.Guests().Outages()[earlier:], r.isCausedByFault)))
	return code, out
}

func (r exampleRun) isCausedByFault(o guest.Outage) bool {
	name := numbered(r.name, strings.TrimPrefix(o.Node, "pve"))
	return r.stopsGuest && strings.HasSuffix(name, fmt.Sprint(":vm", o.Guest))
}
