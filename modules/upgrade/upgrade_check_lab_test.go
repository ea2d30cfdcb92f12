package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// unevenLists are two nodes with recent package lists, of which only pve1's were fetched after an update reached some hosts.
func unevenLists(t *testing.T, update string, hosts ...string) *labkit.Target {
	t.Helper()
	tgt := labkit.New(t, 2, func(s *lab.Spec) { s.Hosts[0].Subscription, s.Hosts[1].Subscription = subscription, subscription })
	require.NoError(t, tgt.Lab.AddUpdates(hosts, update))
	tgt.Must("pve1", "apt-get -qq update")
	tgt.Must("pve2", "touch -d @$(($(date +%s) - 1800)) /var/lib/apt/lists")
	return tgt
}

func TestUpgradeCheckRefreshesListsThatAreBehind(t *testing.T) {
	for name, c := range map[string]struct{ update, byHand string }{
		"pending elsewhere":   {"libc", "true"},
		"installed elsewhere": {"kernel", "apt-get -y dist-upgrade"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := unevenLists(t, c.update)
				tgt.Must("pve1", c.byHand)
				require.NotContains(t, tgt.Must("pve2", "apt-get -s dist-upgrade"), "Inst ")
				changes, err := tgt.Plan(upgradeCheck(), "")
				require.NoError(t, err)
				require.NotEmpty(t, changes)

				tgt.Of, tgt.Rolls, tgt.Earlier = tgt.All[1], &module.Block{}, []module.Planned{
					traits.Planned(checkModule, forecast.Compares, changes[0]),
				}
				expected, err := tgt.Plan(upgradePackages(), "")
				require.NoError(t, err)
				require.Len(t, expected, 1, "the plan does not skip pve2")

				tgt.Earlier = nil
				tgt.Converge(upgradeCheck(), "")
				require.Empty(t, tgt.Must("pve2", "apt-get -qq --print-uris dist-upgrade"), "nothing is left to download")
				require.Contains(t, tgt.Must("pve2", "apt-get -s dist-upgrade"), "Inst ")
			})
		})
	}
}

func TestUpgradeCheckPredictsNoWorkOnAnUpgradedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := unevenLists(t, "qemu", "pve1")
		work := func(on int, fetching string) []module.Change {
			tgt.Earlier = []module.Planned{
				traits.Planned("packages_download", forecast.Downloads, module.Change{
					Host: fetching, Predicted: "old lists",
				}),
			}
			changes, err := tgt.Plan(upgradeCheck(), "")
			require.NoError(t, err)
			tgt.Of, tgt.Rolls, tgt.Earlier = tgt.All[on], &module.Block{}, []module.Planned{
				traits.Planned(checkModule, forecast.Compares, changes[0]),
			}
			changes, err = tgt.Plan(upgradePackages(), "")
			require.NoError(t, err)
			return changes
		}
		require.NotEmpty(t, work(1, "pve1"), "pve2 gets whatever pve1 finds")
		tgt.Must("pve1", "apt-get -y dist-upgrade")
		require.Empty(t, work(0, "pve2"), "pve2 only catches up")
	})
}

func TestUpgradeCheckRefusesRepositoriesThatDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := unevenLists(t, "pve-manager=9.1.9", "pve1")
		err := planAndApply(tgt, upgradeCheck(), "")
		require.ErrorContains(t, err, "pve-manager 9.1.8 (pve1: 9.1.9)")
		const override = `allow_different = ["pve-manager"]`
		require.ErrorContains(t, err, override)
		require.NoError(t, planAndApply(tgt, upgradeCheck(), override))
		tgt.Must("pve2", "apt-mark hold pve-manager")
		require.NoError(t, planAndApply(tgt, upgradeCheck(), ""))
	})
}

func TestUpgradeCheckRefusesWhatUpgradeWould(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", nil)
		tgt.Fault(lab.Fault{Kind: "apt-removes", Target: "pve1", Value: "rsync"})
		tgt.Converge(packagesDownload(), "")
		require.ErrorContains(t, planAndApply(tgt, upgradeCheck(), ""), "apt would remove rsync")
		require.NoError(t, planAndApply(tgt, upgradeCheck(), `allow_removals = ["rsync"]`))
	})
}

func TestBaselineExcusesOnlyWhatWasWrongBeforeTheDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := rebootLab(t, nil)
		problems := func() string {
			bad := examine(t.Context(), tgt, "pve2", nodeHealthyArgs{MaxOffset: time.Second}).failing()
			return fmt.Sprint(texts(bad))
		}
		tgt.Must("pve2", "systemctl disable -q --now pve-ha-lrm pve-ha-crm chrony; echo auto eno9 >>/etc/network/interfaces; systemd-run -q --unit=old false")
		tgt.Fault(lab.Fault{Kind: "link-down", Target: "pve2"})
		require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
		require.Regexp(t, "links: .*services: .*network: .*clock: .*units: ", problems())

		tgt.RunID = ""
		_, err := tgt.Plan(upgradeCheck(), "")
		require.NoError(t, err)
		require.Regexp(t, "pve-ha-lrm is not running.*; eno9 is missing .*; failed: old.service; chrony", fmt.Sprint(tgt.Warnings()))

		drained := ledger{Run: "run1", Node: "pve2"}
		require.NoError(t, writeLedger(t.Context(), tgt, drained))
		require.Equal(t, "[]", problems())

		tgt.Must("pve2", "systemctl stop pveproxy")
		require.NoError(t, writeLedger(t.Context(), tgt, drained))
		require.Equal(t, "[services: pveproxy is not running]", problems(), "a resumed drain keeps the first baseline")

		require.NoError(t, dropLedger(t.Context(), tgt, "pve2"))
		require.Contains(t, problems(), "pve-ha-lrm is not running")
	})
}
