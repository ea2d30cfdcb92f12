package runbooks_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestBMC(t *testing.T) {
	const site = `secret "bmc" { file = "password" }
cluster "c" {
  node "a" {
    address = "192.0.2.11"
    bmc {
      address     = "198.51.100.11"
      user        = "fence"
      password    = secret.bmc
      power_cycle = true
    }
  }
}`
	for _, test := range []struct{ from, to, password, problem string }{
		{"", "", "hunter22", ""},
		{`"password"`, `"missing"`, "", ""},
		{"secret.bmc", `"plain"`, "", "Secret in the file"},
		{"198.51.100.11", "bmc1", "", "Invalid address"},
		{"fence", "-f", "", "Invalid user"},
		{"power_cycle = true", `via = "a"`, "", "Invalid host"},
		{"power_cycle = true", `via = "b"`, "", "Invalid host"},
	} {
		files := map[string]string{"site.hcl": strings.Replace(site, test.from, test.to, 1), "password": "hunter22"}
		doc, diags := loadFiles(t, files, runbooks.Options{ResolveSecrets: true})
		if test.problem != "" {
			require.ErrorContains(t, diags, test.problem)
			continue
		}
		require.False(t, diags.HasErrors(), diags)
		h, _ := doc.Site.Host("a")
		require.True(t, h.Node.BMC.PowerCycle)
		require.Equal(t, test.password, h.Node.BMC.Password.Reveal())
	}
}
