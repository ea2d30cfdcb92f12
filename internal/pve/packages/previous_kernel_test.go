package packages

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	loader "github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/stretchr/testify/assert"
)

func TestThePreviousWorkingKernelStays(t *testing.T) {
	kernel := func(number string) string { return "6.17." + number + "-1-pve" }
	kernels := func(numbers string) []string { return lists.Map(strings.Fields(numbers), kernel) }
	fullPartition := func(s *State) { s.ESPs = []ESP{{UUID: "A"}} }
	newKernel := func(s *State) { s.Upgrade.Installs = []Change{{Name: image(kernel("6")), To: "6.17.6-1"}} }
	spaceIsFreed := func(s *State) { s.KernelSize = 100 << 20 }
	rejected := func(s *State) { s.Boot.Rejected = Rejections{RejectKernel(kernel("2"), kernel("3"))} }
	runsNewest := func(s *State) { s.Boot.Kernels = kernels("1 2 3 4") }
	onPartition := func(numbers string) func(*State) {
		return func(s *State) {
			s.Boot.Choices = []loader.Choice{{Where: "A", Kernel: kernel("5"), Menu: kernels(numbers)}}
		}
	}
	type edits []func(*State)
	for name, c := range map[string]struct {
		booted, removed string
		edits           edits
	}{
		"each kernel ran":                {"1 2 3 4 4", "1 2", nil},
		"two never booted":               {"1 4", "2 3", nil},
		"one was abandoned":              {"2 3 2 4", "1 3", nil},
		"a newer one was abandoned":      {"2 4 5 4", "1 3", nil},
		"one is rejected":                {"2 3 4", "1 3", edits{rejected}},
		"one has no initramfs":           {"2 3 4", "1 3", edits{func(s *State) { s.Boot.Initramfs = kernels("1 2 4 5") }}},
		"no history":                     {"", "1 2", nil},
		"only a rollback record":         {"4", "2 3", edits{func(s *State) { s.Boot.WayBack = kernel("1") }}},
		"upgraded by hand since":         {"1 2 4", "3", edits{func(s *State) { s.Boot.WayBack = kernel("1") }}},
		"a new kernel fits":              {"3 4", "1 2", edits{newKernel}},
		"full without a new kernel":      {"3 4", "1 2", edits{fullPartition}},
		"the others are not on it":       {"3 4", "1 2 3", edits{fullPartition, newKernel, spaceIsFreed}},
		"the others free enough":         {"3 4", "1 2", edits{fullPartition, newKernel, spaceIsFreed, onPartition("1 2 4 5")}},
		"the previous one would not fit": {"2 4", "1", edits{fullPartition, spaceIsFreed, runsNewest}},
		"the previous one gives way":     {"2 4", "1 2 3", edits{fullPartition, spaceIsFreed, runsNewest, newKernel}},
		"the new kernel needs it all":    {"3 4", "1 2 3", edits{fullPartition, newKernel}},
	} {
		all := kernels("1 2 3 4 5")
		s := State{Boot: Boot{Running: kernel("4"), Kernels: all, Initramfs: all, Booted: kernels(c.booted)}, Versions: map[string]string{}}
		for _, version := range all {
			s.Versions[image(version)] = strings.TrimSuffix(version, "-pve")
		}
		for _, edit := range c.edits {
			edit(&s)
		}
		assert.Equal(t, kernels(c.removed), s.OldKernels().Names(), name)
	}
}
