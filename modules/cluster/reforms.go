package cluster

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// What the IDs of changes have after their host, beside the steps of node_join and qdevice.
const (
	stepCreate = stepKind("create")
	removing   = "remove-" // and the node
)

// linkID is what they have of corosync_link.
var linkID = lazy.Compile(`^link[0-9]+-`)

// Reforms reports whether a change is one of those that rewrite the configuration which all nodes of a cluster share: a cluster is made, a node comes or
// goes, a QDevice or a link does. The cluster may be without quorum for some seconds then. Journals hold no more of a change than its ID tells.
func Reforms(c module.Change) bool {
	kind, ok := strings.CutPrefix(c.ID, c.Host+"/")
	step := slices.Contains([]stepKind{stepCreate, stepJoin, stepDeviceOff, stepDeviceOn}, stepKind(kind))
	return ok && (step || strings.HasPrefix(kind, removing) || linkID.MatchString(kind))
}
