package storage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// An older node reads a list with a volume type as the storage's default content, and drops an nvmeof storage when it writes
// storage.cfg. So Proxmox VE accepts each only if all nodes know it (pve-storage, API2/Storage/Config.pm).
var (
	VolumeTypes = pve.Feature{Package: "pve-manager", Since: "9.2.29"}
	NVMeOF      = pve.Feature{Package: "pve-manager", Since: "9.2.38"}
)

// Misread says what a node would no longer understand of a storage if its packages went from some versions to others, and how
// to change the storage first. Both are "" if there is nothing.
func Misread(s config.Section, from, to map[string]string) (what, fix string) {
	loses := func(f pve.Feature) bool { return f.In(from) && !f.In(to) }
	content := Content(s)
	generic := lists.Map(content, Generic)
	switch {
	case s.Type == "nvmeof" && loses(NVMeOF):
		return "the type nvmeof", "move its disks to another storage, and run: pvesm remove " + s.ID
	case !slices.Equal(content, generic) && loses(VolumeTypes):
		return "the content types " + strings.Join(lists.Without(content, generic...), ", "),
			fmt.Sprintf("pvesm set %s --content %s", s.ID, strings.Join(lists.SortedSet(generic), ","))
	}
	return "", ""
}
