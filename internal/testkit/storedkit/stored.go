// Package storedkit helps tests to open what a release has stored. Such a test spells out paths and contents, and takes
// neither from today's code. docs/internals/compatibility.md lists the formats.
package storedkit

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// Kept fails unless a value has every field of the JSON that it was read from. It may have further ones.
func Kept(tb testing.TB, text string, value any) {
	tb.Helper()
	again, err := json.Marshal(value)
	require.NoError(tb, err)
	var old, now any
	require.NoError(tb, json.Unmarshal([]byte(text), &old))
	require.NoError(tb, json.Unmarshal(again, &now))
	within(tb, "", old, now)
}

func within(tb testing.TB, path string, old, now any) {
	tb.Helper()
	require.IsType(tb, old, now, "the stored field %s is lost", path)
	switch old := old.(type) {
	case map[string]any:
		for name, field := range old {
			within(tb, path+"."+name, field, now.(map[string]any)[name])
		}
	case []any:
		require.Len(tb, now, len(old), path)
		for i, element := range old {
			within(tb, fmt.Sprintf("%s[%d]", path, i), element, now.([]any)[i])
		}
	default:
		require.Equal(tb, old, now, path)
	}
}

// Files are contents by path. A path that ends in a slash is an empty folder.
type Files map[string]string

// Folder writes files below a new temporary folder.
func Folder(tb testing.TB, files Files) string {
	tb.Helper()
	root := tb.TempDir()
	require.NoError(tb, os.Chmod(root, 0o700)) //nolint:gosec // a folder
	for path, text := range files {
		dir, name := filepath.Split(root + "/" + path)
		require.NoError(tb, os.MkdirAll(dir, 0o700))
		if name != "" {
			require.NoError(tb, os.WriteFile(dir+name, []byte(text), 0o600))
		}
	}
	return root
}

// Host runs reading commands in a real shell, with the places where pxrun stores things moved to a temporary folder.
type Host struct {
	*testkit.Local
	// Unprivileged makes it the login of a user whose home is /home/ann.
	Unprivileged bool

	tb   testing.TB
	root string
}

// NewHost is a host that has the files.
func NewHost(tb testing.TB, files Files) *Host {
	tb.Helper()
	return &Host{Local: testkit.NewLocal(tb), tb: tb, root: Folder(tb, files)}
}

// Target is that of a task on this host, whose name is pve1.
func (h *Host) Target() *testkit.Target { return testkit.NewTarget(h.tb, "pve1", h) }

// Output is what a command prints. It must succeed.
func (h *Host) Output(c transport.Command) string {
	h.tb.Helper()
	r, err := h.Run(h.tb.Context(), c)
	require.NoError(h.tb, err)
	require.NoError(h.tb, r.Err(c))
	return string(r.Stdout)
}

// Run implements transport.Conn.
func (h *Host) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	if c.Mutates {
		return transport.Result{}, fmt.Errorf("this host only reads: %s", c)
	}
	moves := []string{"[ -O /var ]", fmt.Sprint(!h.Unprivileged), "$HOME", h.root + "/home/ann"}
	for _, place := range []string{"/etc/", "/var/", "/run/", "/srv/", "/mnt/"} {
		moves = append(moves, place, h.root+place)
	}
	move := strings.NewReplacer(moves...).Replace
	c.Script, c.Argv = move(c.Script), lists.Map(c.Argv, move)
	r, err := h.Local.Run(ctx, c)
	r.Stdout = []byte(strings.ReplaceAll(string(r.Stdout), h.root, ""))
	return r, err
}

// Batch implements transport.Conn.
func (h *Host) Batch(ctx context.Context, cs []transport.Command) (results []transport.Result, err error) {
	for _, c := range cs {
		r, err := h.Run(ctx, c)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	return results, nil
}
