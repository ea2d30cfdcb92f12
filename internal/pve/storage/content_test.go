package storage_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestVolumeTypesCountAsTheirContentType(t *testing.T) {
	for held, want := range map[string][]string{
		"images":       {"images", "vm-vol", "vm-state"},
		"vm-vol":       {"images", "vm-vol"},
		"vm-state":     {"vm-state"},
		"ct-vol,later": {"rootdir", "ct-vol"},
	} {
		var allowed []string
		for _, content := range []string{"images", "vm-vol", "vm-state", "rootdir", "ct-vol", "iso"} {
			if !storage.Lacks(strings.Split(held, ","), content) {
				allowed = append(allowed, content)
			}
		}
		require.Equal(t, want, allowed, held)
	}
}
