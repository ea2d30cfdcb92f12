package controller

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/safefile"
)

// updateCache loads apt's last answers for a cluster; save stores them if they have changed. A cache that cannot be read or written
// only costs time, so errors are ignored.
func (c *Controller) updateCache(r Request, cluster string) (cache health.UpdateCache, save func()) {
	dir, dirErr := c.StateDir()
	paths, pathErr := Absolute(r.Paths())
	if dirErr != nil || pathErr != nil {
		return health.UpdateCache{}, func() {}
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %t", paths, cluster, r.Lab))
	file := filepath.Join(dir, "cache", fmt.Sprintf("updates-%x.json", key[:8]))
	before, err := os.ReadFile(filepath.Clean(file))
	if err != nil || json.Unmarshal(before, &cache) != nil || cache == nil {
		cache = health.UpdateCache{}
	}
	return cache, func() {
		after, err := json.Marshal(cache)
		if err == nil && len(cache) > 0 && !bytes.Equal(before, after) && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
			_ = safefile.WriteFile(file, after, 0o600)
		}
	}
}
