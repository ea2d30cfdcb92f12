package upgrade

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func planAndApply(tgt *labkit.Target, m module.Module, args string) error {
	changes, err := tgt.Plan(m, args)
	if err != nil {
		return err
	}
	return tgt.Apply(changes)
}

func isUntouched(err error) bool {
	_, ok := errors.AsType[*module.UntouchedError](err)
	return ok
}

func TestPackagesRefusedInThePlan(t *testing.T) {
	for name, c := range map[string]struct{ prepare, want string }{
		"no subscription":           {"pvesubscription delete", `pve = "no-subscription"`},
		"malformed source":          {`printf 'Types: deb\nSuites: trixie\n' >/etc/apt/sources.list.d/x.sources`, "Malformed entry 1 in sources file /etc/apt/sources.list.d/x.sources (URI)"},
		"mirror of the next Debian": {"echo deb http://mirror.example.com/debian forky main >/etc/apt/sources.list; apt-get -qq update", "has suite forky"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := upgradeLab(t, "9.1.8", nil)
				tgt.Must("pve1", c.prepare)
				for _, m := range []module.Module{packagesDownload(), upgradePackages()} {
					_, err := tgt.Plan(m, "")
					require.ErrorContains(t, err, c.want)
				}
			})
		})
	}
}

func TestPackagesRefusedOnceTheListsAreFetched(t *testing.T) {
	for fault, c := range map[string]struct {
		by   module.Module
		want string
	}{
		"apt-major": {packagesDownload(), "offer pve-manager 10.0.3"},
		"apt-401":   {packagesDownload(), "401 Unauthorized"},
		"esp-full":  {upgradePackages(), "20 MiB free on the EFI system partition 3C2A-91F4"},
	} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := upgradeLab(t, "9.1.8", nil)
				tgt.Fault(lab.Fault{Kind: fault, Target: "pve1"})
				err := planAndApply(tgt, c.by, "")
				require.ErrorContains(t, err, c.want)
				require.True(t, isUntouched(err))
				if fault == "esp-full" {
					require.ErrorContains(t, err, "95 MiB for the new kernel", "the present one takes 87")
				}
			})
		})
	}
}

func TestPackagesFromAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", nil)
		tgt.Must("pve1", `rm /etc/apt/sources.list.d/*; printf 'deb file:///mnt/offline/a trixie pve-enterprise\ndeb http://mirror.example.com/debian trixie main\n' >/etc/apt/sources.list`)
		tgt.Converge(packagesDownload(), "")
		tgt.Converge(upgradePackages(), "")
		require.Equal(t, "9.2.2", outputs(t, tgt).Upgraded["pve-manager"])
		require.NotContains(t, fmt.Sprint(tgt.Warnings()), "third-party repository")
	})
}

func TestPackagesAreNotInstalledWithoutAKernelToBoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) { h.Updates = []string{"qemu"} })
		tgt.Must("pve1", "rm /boot/vmlinuz-*; apt-get -qq update")
		_, err := tgt.Plan(upgradePackages(), "")
		require.ErrorContains(t, err, "no kernel is in /boot")
		require.NoError(t, tgt.Lab.AddUpdates(nil, "kernel"))
		tgt.Converge(packagesDownload(), "")
		tgt.Converge(upgradePackages(), "")
	})
}

func TestPackagesVoidAnEarlierRestartOfTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) { h.Updates = []string{"qemu"} })
		tgt.Converge(reboot(nobody), `mode = "always"`)
		tgt.Eventually("pve1", "systemctl is-active pve-guests")
		tgt.Converge(upgradePackages(), "")
		require.Len(t, tgt.Converge(reboot(nobody), `mode = "always"`), 1)
	})
}

func TestRestartFollowsItsGatesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", nil)
		s, err := readStart(t.Context(), tgt, "pve1")
		require.NoError(t, err)
		require.NoError(t, send(t.Context(), tgt, "pve1", s, s.Next(), nil, replyDelay))
		require.NoError(t, tgt.Sleep(t.Context(), 20*time.Second))
		require.False(t, tgt.Lab.Machine("pve1").Accepting())
	})
}

func TestRestartThatIsRefusedLeavesTheNodeUntouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) { h.Guests = []labguest.Spec{{ID: 100, Running: true}} })
		tgt.Rolls = &module.Block{Name: "nodes"}
		err := planAndApply(tgt, reboot(nobody), "mode = \"always\"\nwait = \"0s\"")
		require.ErrorContains(t, err, "vm:100")
		require.True(t, isUntouched(err))
	})
}
