package controller

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

// The controller keeps some results from one command to the next, such as the updates that apt has found on each node.
// Each cache is a map, stored as JSON in the state folder under cache/KIND-HASH.json. The caller loads the map, updates
// it, and passes it to save. All errors are ignored: a cache that cannot be read is empty.

// aptCache loads a cache of apt's results, of the kind "updates" or "simulations". Each cluster of each site has its own
// file, and so has its simulation in the lab.
func aptCache[M ~map[string]V, V any](c *Controller, r Request, kind, cluster string) (cache M, save func(M)) {
	paths, err := Absolute(r.Paths())
	if err != nil {
		return M{}, func(M) {}
	}
	return loadCache[M](c, kind, fmt.Sprintf("%q %q %t", paths, cluster, r.Lab))
}

// loadCache loads a cache of any kind. owner identifies the cluster, and gives the hash in the file's name.
func loadCache[M ~map[string]V, V any](c *Controller, kind, owner string) (cache M, save func(M)) {
	dir, err := c.StateDir()
	if err != nil {
		return M{}, func(M) {}
	}
	hash := sha256.Sum256([]byte(owner))
	file := filepath.Join(dir, "cache", fmt.Sprintf("%s-%x.json", kind, hash[:8]))
	stored, err := os.ReadFile(filepath.Clean(file))
	if err != nil || json.Unmarshal(stored, &cache) != nil || cache == nil {
		cache = M{}
	}
	return cache, func(updated M) { saveChangedCache(file, stored, updated) }
}

// saveChangedCache writes a cache, unless it is empty or equal to what was stored.
func saveChangedCache[M ~map[string]V, V any](file string, stored []byte, cache M) {
	text, err := json.Marshal(cache)
	if err != nil || len(cache) == 0 || bytes.Equal(stored, text) {
		return
	}
	if os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = safefile.WriteFile(file, text, 0o600)
	}
}
