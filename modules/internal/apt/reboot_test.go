package apt

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichPackagesMayNeedAReboot(t *testing.T) {
	t.Parallel()
	for simulation, want := range map[string]string{
		"Inst htop (3.4.1-5 Debian:13 [amd64])":                                                           "",
		"Inst intel-microcode (3.1 Debian:13 [amd64])":                                                    "intel-microcode",
		"Inst libqb100 [2.0.8-1] (2.0.8-2 Debian [amd64])":                                                "libqb100",
		"Remv libknet1t64 [1.31-1]":                                                                       "libknet1t64",
		"Inst a [1] (2 Debian [all])\nInst proxmox-kernel-6.17.4-1-pve-signed (6.17.4-1 Proxmox [amd64])": "proxmox-kernel-6.17.4-1-pve-signed",
	} {
		name, found := ParseSimulation(simulation).rebootCause([]string{"asked"})
		require.Equal(t, want, name, simulation)
		require.Equal(t, want != "", found, simulation)
	}
	name, _ := Effects{}.rebootCause([]string{"asked"})
	require.Equal(t, "asked", name, "without a simulation")
}
