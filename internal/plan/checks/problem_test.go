package checks

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNoRemedyOffersWhatFailsLater(t *testing.T) {
	for name, want := range map[string]bool{
		"ha:vm100": true, "ha:pve2": false, "votes:pve2": false, "infrastructure:vm100:clients": false,
		"next_boot:pve2:network:pending": true, "next_boot:pve2:network:service": false,
	} {
		assert.Equal(t, want, Parse(name, "pve2").Advisable(), name)
	}
}

func TestOnlyTheStorageOfANodeHasAClusterWideName(t *testing.T) {
	for name, want := range map[string]string{"storage:pve2:nas": "storage:nas", "storage:nas": "", "zfs:pve2:tank": ""} {
		assert.Equal(t, want, ClusterWide(name), name)
	}
}
