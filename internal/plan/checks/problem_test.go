package checks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/assert"
)

func TestNoRemedyOffersWhatFailsLater(t *testing.T) {
	for name, want := range map[string]bool{
		"ha:vm100": true, "ha:pve2": false, "votes:pve2": false, "infrastructure:vm100:clients": false,
		"next_boot:pve2:service:pvestatd": true, "next_boot:pve2:network:service": false,
	} {
		assert.Equal(t, want, checks.Parse(name, "pve2").Advisable(), name)
	}
}

func TestOnlyTheStorageOfANodeHasAClusterWideName(t *testing.T) {
	for name, want := range map[string]string{"storage:pve2:nas": "storage:nas", "storage:nas": "", "zfs:pve2:tank": ""} {
		assert.Equal(t, want, checks.ClusterWide(name), name)
	}
}

func TestNoAdviceOffersAnOutage(t *testing.T) {
	for name, want := range map[string]bool{
		"next_boot:pve2:dkms:r8125": true, "cannot_start:vm212": true, "configuration": true, "zfs:pve2:rpool+2@0301T0200": true,
		"disk:pve2:/+critical": true, "services:pve2:corosync": true, "units:pve2:networking.service": true,
		"disk:pve2:/": false, "zfs:pve2:tank": false, "next_boot:pve2:service:pvestatd": false, "storage:pbs": false,
	} {
		assert.Equal(t, want, checks.RisksOutage(name), name)
		assert.Equal(t, !want, checks.Parse(name, "pve2").Advisable(), name)
	}
}
