package storage_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestOptionsAreComparedAsProxmoxReadsThem(t *testing.T) {
	for _, c := range []struct {
		kind, option, stored, want string
		same                       bool
	}{
		{"vzdump", "stop", "1", "yes", true},
		{"vzdump", "stop", "1", "Off", false},
		{"vzdump", "stop", "0", "maybe", false},
		{"vzdump", "of-a-later-version", "0", "No", true},
		{"vzdump", "fleecing", "1,storage=fast", "storage=fast,enabled=on", true},
		{"vzdump", "fleecing", "0", "enabled=yes", false},
		{"vzdump", "prune-backups", "keep-last=3", "keep-all=no, keep-daily=0,keep-last=03", true},
		{"vzdump", "prune-backups", "keep-all=1", "keep-last=0", true},
		{"vzdump", "prune-backups", "keep-last=3", "keep-last=30", false},
		{"vzdump", "bwlimit", "500", "0500", true},
		{"vzdump", "mailto", "a@x,b@x", "b@x; a@x", true},
		{"zfspool", "sparse", "", "TRUE", true},
		{"rbd", "monhost", "a;b", "b a", true},
		{"rbd", "monhost", "a;b", "a", false},
		{"dir", "path", "/srv/a", "/srv//a/", true},
		{"dir", "is_mountpoint", "1", "yes", true},
		{"pbs", "fingerprint", "AB:CD", "ab:cd", true},
		{"pbs", "namespace", "1", "01", false},
	} {
		compare := storage.Compare
		if c.kind == "vzdump" {
			compare = storage.CompareBackup
		}
		have := config.Section{Type: c.kind, ID: "x", Values: map[string]string{c.option: c.stored}}
		require.Equal(t, c.same, len(compare(have, map[string]string{c.option: c.want}, nil)) == 0, "%+v", c)
	}
}

func TestQuietIsNotCompared(t *testing.T) {
	require.Empty(t, storage.CompareBackup(config.Section{Type: "vzdump"}, map[string]string{"quiet": "yes"}, nil))
}
