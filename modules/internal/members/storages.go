package members

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// StorageOf is the storage that a change adds, changes or removes; "" if it is about something else. The modules of Ceph
// add storages too.
func StorageOf(c *module.Change) string {
	for _, prefix := range []string{"storage/", c.Host + "/ceph-storage/"} {
		if name, ok := strings.CutPrefix(c.ID, prefix); ok {
			return name
		}
	}
	return ""
}
