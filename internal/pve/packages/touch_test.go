package packages

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestProxmoxFirewallNeedsADrainOnlyWhereItFilters(t *testing.T) {
	s := State{Upgrade: Simulation{Installs: []Change{{Name: "proxmox-firewall", From: "1", To: "2"}}}}
	s.Exposure = parseExposure(frame.Answer{Text: []byte("no-ha\n")})
	require.Empty(t, s.Demand(s.Upgrade).Drain)
	require.Empty(t, s.Effects())
	for _, a := range []frame.Answer{{Text: []byte("nftables\n")}, {RC: 137}} {
		s.Exposure = parseExposure(a)
		require.Equal(t, []string{"the firewall restarts"}, s.Demand(s.Upgrade).Drain)
		require.Len(t, s.Effects(), 1)
	}
}

func TestQemuServerIsNotQEMU(t *testing.T) {
	require.Empty(t, Simulation{Installs: []Change{{Name: "qemu-server", From: "1", To: "2"}}}.Touches())
}

func TestTheIdleDaemonOfUnattendedUpgradesIsNotBusy(t *testing.T) {
	require.Equal(t, []string{"unattended-upgr (process 9)"}, parseBusy(
		"7 unattended-upgr /usr/bin/python3 /usr/share/unattended-upgrades/unattended-upgrade-shutdown --wait-for-signal\n"+
			"9 unattended-upgr /usr/bin/python3 /usr/bin/unattended-upgrade\n"))
}

func TestReadersAreNotBusy(t *testing.T) {
	for process, busy := range map[string]bool{
		"dpkg    dpkg --audit":                                false,
		"dpkg    /usr/bin/dpkg --print-foreign-architectures": false,
		"apt     apt list ?obsolete":                          false,
		"apt-get apt-get changelog -qq -- bash":               false,
		"apt-get apt-get install list":                        true,
		"apt     apt full-upgrade":                            true,
		"dpkg    dpkg --configure -a":                         true,
	} {
		require.Equal(t, busy, len(parseBusy("  7 "+process+"\n")) > 0, process)
	}
}
