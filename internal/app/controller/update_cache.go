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

// aptCache loads cached apt results for a cluster. save writes them if they have changed. Errors are ignored, because
// a missing cache only costs time.
func aptCache[M ~map[string]V, V any](c *Controller, r Request, kind, cluster string) (cache M, save func(M)) {
	paths, err := Absolute(r.Paths())
	if err != nil {
		return M{}, func(M) {}
	}
	return loadCache[M](c, kind, fmt.Sprintf("%q %q %t", paths, cluster, r.Lab))
}

// loadCache reads a cache file from the state folder. An unreadable file counts as empty, and save ignores errors.
func loadCache[M ~map[string]V, V any](c *Controller, kind, about string) (cache M, save func(M)) {
	dir, err := c.StateDir()
	if err != nil {
		return M{}, func(M) {}
	}
	key := sha256.Sum256([]byte(about))
	file := filepath.Join(dir, "cache", fmt.Sprintf("%s-%x.json", kind, key[:8]))
	before, err := os.ReadFile(filepath.Clean(file))
	if err != nil || json.Unmarshal(before, &cache) != nil || cache == nil {
		cache = M{}
	}
	return cache, func(answers M) {
		after, err := json.Marshal(answers)
		if err == nil && len(answers) > 0 && !bytes.Equal(before, after) && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
			_ = safefile.WriteFile(file, after, 0o600)
		}
	}
}
