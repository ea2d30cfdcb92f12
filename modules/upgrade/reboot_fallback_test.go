package upgrade

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/bmc"
	"github.com/stretchr/testify/require"
)

func TestAnOpenAttemptIsContinued(t *testing.T) {
	const note = "# " + pinsFile + "\nboot_id b1\nold 1\nnew 2\nbefore \n"
	const sent = "# " + sentFile + "\nboot_id b1\n"
	for name, test := range map[string]struct {
		more, boot, running string
		want                []string
		fellBack            bool
	}{
		"armed":                     {"tried maybe\n", "b1", "1", []string{"n/reboot", "n/unpin"}, false},
		"half armed":                {"tried no\n", "b1", "1", []string{"n/pin", "n/reboot", "n/unpin"}, false},
		"half armed, a power cut":   {"tried no\n", "b2", "1", []string{"n/pin", "n/reboot", "n/unpin"}, false},
		"passed over":               {"tried no\n" + sent, "b2", "1", nil, false},
		"good":                      {"tried yes\n" + sent, "b2", "2", []string{"n/unpin"}, false},
		"failed":                    {"tried yes\n" + sent, "b2", "1", []string{"n/unpin"}, true},
		"armed by an older release": {"", "b1", "1", []string{"n/reboot", "n/unpin"}, false},
		"failed under that":         {sent, "b2", "1", []string{"n/unpin"}, true},
	} {
		s := start{Boot: packages.Boot{BootID: test.boot, Running: test.running}}
		s.sent, s.pinned = parseNotes(note + test.more)
		d, err := decide(s, rebootArgs{}, "run", "")
		require.Equal(t, test.want == nil, err != nil, name)
		require.Equal(t, test.want, ids(changesOf("n", s, rebootArgs{}, d)), name)
		require.Equal(t, test.fellBack, s.fellBack(), name)
	}
}

func TestScenarioFallbackKernel(t *testing.T) {
	t.Parallel()
	const (
		hcl        = "fallback_kernel = true\nreturn_within = \"6m\""
		first      = "6.17.2-1-pve\n"
		own, other = "198.51.100.12", "198.51.100.13"
	)
	for name, test := range map[string]struct {
		fault, prepare, bmc, warning string
		esp, byHand                  bool
	}{
		"panic":                {fault: "kernel-panic", prepare: "proxmox-boot-tool kernel pin " + laterKernel},
		"no root":              {fault: "kernel-no-root", esp: true},
		"no network":           {fault: "kernel-no-network"},
		"nothing counts":       {fault: "kernel-no-network", prepare: "umount /boot/efi", warning: "is limited"},
		"hang":                 {fault: "kernel-hang", bmc: own, warning: "power-cycled the node"},
		"another's controller": {fault: "kernel-hang", bmc: other, warning: "not at " + other, byHand: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := rebootLab(t, func(s *lab.Spec) {
					s.Hosts[1].ESP = test.esp
					s.Hosts[1].BMC, s.Hosts[2].BMC = &bmc.Spec{Address: own}, &bmc.Spec{Address: other}
					s.Hosts[0].Packages, s.Hosts[1].Packages = []string{"ipmitool"}, []string{"ipmitool"}
				})
				if address, err := netip.ParseAddr(test.bmc); err == nil {
					tgt.Host().Node.BMC = &inventory.BMC{
						Address: address, User: "u", Password: secret.New("p"), Interface: "lanplus", PowerCycle: true,
					}
				}
				tgt.Must("pve2", addKernel(laterKernel)+"; echo '# mine' >/boot/grub/custom.cfg; "+test.prepare)
				tgt.Fault(lab.Fault{Kind: test.fault, Target: "pve2"})
				changes, err := tgt.Plan(reboot(nobody), hcl)
				require.NoError(t, err)
				err = tgt.Apply(changes)
				require.Contains(t, strings.Join(tgt.Warnings(), "\n"), test.warning)
				require.NotContains(t, tgt.Must("pve1", "ls /run"), "pxrun-cycle")
				if test.byHand {
					require.ErrorContains(t, err, "has not come back")
					tgt.Lab.Machine("pve2").PowerOff()
					tgt.Lab.Machine("pve2").PowerOn()
					tgt.Eventually("pve2", "pvecm status | grep -q 'Quorate: *Yes'")
				} else {
					require.ErrorContains(t, err, "pxrun apply rollback")
				}
				require.NoError(t, runOn(t.Context(), tgt, "pve2", "release", changes[0].Undo.Command))
				require.Equal(t, first+first+"# mine\n", tgt.Must("pve2",
					"uname -r; cat /etc/kernel/*-pin /boot/grub/custom.cfg; find /etc/systemd /boot -name 'pxrun*'"))
				require.Empty(t, summaries(t, tgt, hcl))
				next, err := readStart(t.Context(), tgt, "pve3")
				require.NoError(t, err)
				require.True(t, next.Rejected.HasKernel(laterKernel))
			})
		})
	}
}
