package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func writeSites(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestFindSites(t *testing.T) {
	writeSites(t, map[string]string{"all/a/s.hcl": "", "all/a/sub/s.hcl": "", "all/b/s.hcl": "", "all/.old/s.hcl": "", "all/docs/x.md": "", "all/README": "", "one/s.hcl": ""})
	require.Equal(t, []Site{{"a", Request{Files: []string{"all/a", "one"}}}, {"b", Request{Files: []string{"all/b", "one"}}}}, FindSites(Request{Files: []string{"one", "all", "all/"}}))
	for _, files := range [][]string{nil, {"all/a"}, {"all/a", "all/b"}, {"all/docs"}, {"missing"}} {
		require.Equal(t, []Site{{Request: Request{Files: files}}}, FindSites(Request{Files: files}))
	}
}

// deadNetwork refuses all hosts but "silent", which never answers.
type deadNetwork struct{ Network }

func (deadNetwork) Conn(ctx context.Context, host string) (transport.Conn, error) {
	if host != "silent" {
		return nil, errors.New("refused")
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestASilentClusterHoldsUpNoOther(t *testing.T) {
	const cluster = "cluster %q {\n  node %q { address = %q }\n}\n"
	writeSites(t, map[string]string{"a/1.hcl": fmt.Sprintf(cluster, "slow", "silent", "192.0.2.1"), "a/2.hcl": fmt.Sprintf(cluster, "fast", "pve1", "192.0.2.2"), "b/s.hcl": "cluster {"})
	synctest.Test(t, func(t *testing.T) {
		c := &Controller{
			StateDir: func() (string, error) { return "state", nil }, View: struct{ View }{}, Now: time.Now,
			Connect: func(context.Context, *runbooks.Document, Request, func(string)) (Network, error) {
				return deadNetwork{}, nil
			},
		}
		c.Now = time.Now
		m, start := c.Monitor(FindSites(Request{Files: []string{"."}})...), time.Now()
		m.Timeout = time.Minute
		prompt := make(chan struct{}, 3)
		all := m.Read(t.Context(), func(ClusterStatus) {
			if time.Since(start) == 0 {
				prompt <- struct{}{}
			}
		})
		require.Len(t, prompt, 2)
		require.Contains(t, all[0].Report.Nodes[0].Error, "no response within 1m")
		require.ErrorContains(t, all[2].Err, "b/s.hcl:1")
		require.Equal(t, engine.ExitUnreachable, StatusCode(all[:2]))
		require.Equal(t, engine.ExitFailed, StatusCode(all))
	})
}

func TestTemporaryChangesStayWithTheirSite(t *testing.T) {
	run := journal.Meta{Files: []string{"/sites/a/site.hcl"}, Cluster: "a"}
	require.True(t, ranElsewhere(run, "/sites/b", "b"))
	require.False(t, ranElsewhere(run, "/sites/a", "second"))
	require.False(t, ranElsewhere(run, "/moved", "a"))
}
