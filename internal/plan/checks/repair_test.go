package checks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/assert"
)

func TestAMaintenanceToleratesOnlyItsNodesLostRedundancy(t *testing.T) {
	link := checks.Problem{Check: "links", Node: "pve2", Subject: "1"}
	for want, problems := range map[bool][]checks.Problem{
		true: {
			link,
			{Check: "links", Node: "pve1", Subject: "1", Causes: []checks.Problem{link}},
			{Check: "zfs", Node: "pve2", Subject: "tank", Level: 2},
			{Check: "bonds", Node: "pve2", Subject: "bond0"},
		},
		false: {
			{Check: "links", Node: "pve2", Subject: "1", Level: 2},
			{Check: "zfs", Node: "pve1", Subject: "tank"},
			{Check: "zfs", Node: "pve2", Subject: "tank:suspended"},
			{Check: "storage", Node: "pve2", Subject: "nas"},
		},
	} {
		for _, p := range problems {
			assert.Equal(t, want, checks.Policy{}.ForRepairOf("pve2").Allows(p), p.Name())
		}
	}
}
