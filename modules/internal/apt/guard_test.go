package apt

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/assert"
)

func TestWhatAPackageTaskMayNotDo(t *testing.T) {
	boot := packages.Boot{
		Running: "6.8.4-1-pve", Pin: "6.8.3-1-pve", WayBack: "6.8.2-1-pve",
		Kernels:  []string{"6.8.1-1-pve", "6.8.2-1-pve", "6.8.3-1-pve", "6.8.4-1-pve"},
		Rejected: packages.Rejections{packages.Reject("lib", "1", "2")},
	}
	const nothing = `^\[\]$`
	for simulation, want := range map[string]string{
		"Remv proxmox-kernel-6.8.4-1-pve-signed": "is running",
		"Purg proxmox-kernel-6.8.3-1-pve:amd64":  "is pinned",
		"Remv pve-kernel-6.8.2-1-pve":            "is needed for a rollback",
		"Purg proxmox-kernel-6.8.1-1-pve-signed": nothing,
		"Remv proxmox-headers-6.8.4-1-pve":       nothing,
		"Inst lib [1] (2 Debian)":                `allow_rejected=\["lib=2"\]`,
		"Inst lib [2] (1 Debian)":                nothing,
		"Inst jq [2] (1 Debian)":                 "apt-mark unhold jq",
		"Inst pve-manager [9.0.1] (8.4.1 PVE)":   "the installed release",
	} {
		r := Request{Versions: map[string]string{"any": "1"}}
		assert.Regexp(t, want, fmt.Sprint(r.objections(ParseSimulation(simulation), boot, []string{"jq"})), simulation)
	}
}

func TestAnExactVersion(t *testing.T) {
	r := Request{Names: []string{"jq"}, State: Present, Versions: map[string]string{"jq": "2"}}
	for have, want := range map[string][]string{"1": {"jq=2"}, "2": nil, "3": {"jq=2"}} {
		assert.ElementsMatch(t, want, decide(State{Installed: map[string]string{"jq": have}}, r).words())
	}
	assert.Equal(t, []string{"jq=2"}, decide(State{}, r).words())
}
