package controller

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheLabHasADefaultProxy(t *testing.T) {
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, []byte(`
secret "http_proxy" { env = "PVE_HTTP_PROXY" }
cluster "a" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "site" {
  cluster = cluster.a
  task "datacenter" "options" { http_proxy = secret.http_proxy }
}`), 0o600))
	c := Controller{Modules: module.NewRegistry(modules.All()...), Secrets: &secret.Redactor{}, Now: time.Now}
	for _, lab := range []bool{true, false} {
		_, problems, err := c.Read(t.Context(), Request{Files: []string{site}, Lab: lab}, true)
		require.NoError(t, err)
		require.Equal(t, !lab, problems.HasErrors(), problems)
	}
}
