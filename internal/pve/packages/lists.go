package packages

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
)

// neverFetched is the age of package lists that do not exist.
const neverFetched = (1 << 31) * time.Second

// listsMissing reports whether a repository of Proxmox VE is enabled and apt has no list of any. apt then finds nothing to upgrade,
// and the directory looks fresh: deleting lists changes its time, and so does an update that reaches only Debian's repositories.
// Other repositories are not judged, since they may be empty.
func (s State) listsMissing() bool {
	sources := slices.DeleteFunc(s.enabled(), func(e pve.Source) bool { return e.Product() != "pve" || !slices.Contains(e.Types, "deb") })
	return len(sources) > 0 && !slices.ContainsFunc(sources, pve.Source.Fetched) &&
		!slices.ContainsFunc(s.Indexes, func(x pve.Index) bool { return x.Manager })
}
