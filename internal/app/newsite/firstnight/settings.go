package firstnight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// Settings are the defaults of rolling_upgrade in a new site. The zero value has no policies.
type Settings struct {
	guests     map[int]guestPolicy
	quorumLoss bool
}

type guestPolicy struct{ policy, comment string }

const usualSettings = `
# Migrate guests only when an update requires it, and migrate them back afterwards. Remove old kernels from /boot.
defaults "rolling_upgrade" {
drain = "auto"
bring_home = "moved"
remove_old_kernels = true
`

// HCL is the block that ends the site.
func (s Settings) HCL() string {
	var b strings.Builder
	b.WriteString(usualSettings)
	if s.quorumLoss {
		b.WriteString("\n# Remove this setting when the cluster has a QDevice or a third node.\n" + quorumLoss + " = true\n")
	}
	if len(s.guests) > 0 {
		b.WriteString("\n# Policies for the guests that cannot migrate live. A new guest of this kind stops the upgrade until it is listed.\n" +
			"# To cover all containers, also future ones, set the argument containers.\n")
		b.WriteString("guests = {\n")
		for _, id := range slices.Sorted(maps.Keys(s.guests)) {
			fmt.Fprintf(&b, "# %s\n\"%d\" = %q\n", strings.Join(strings.Fields(s.guests[id].comment), " "), id, s.guests[id].policy)
		}
		b.WriteString("}\n")
	}
	return string(hclwrite.Format([]byte(b.String() + "}\n")))
}
