package controller

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestARecordedBootWarningOfAMajorUpgradeBecomesAnAcceptance(t *testing.T) {
	const value = `{ console = "IPMI", "dkms:r8125" = "ok" }`
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, []byte("cluster \"c\" {\n node \"n\" { address = \"192.0.2.1\" }\n}"), 0o600))
	doc, problems := runbooks.Load(t.Context(), []string{site}, runbooks.Options{
		Modules: module.NewRegistry(modules.All()...), Runbook: "major_upgrade",
		Arguments: []runbooks.Assignment{{Name: "decided", Value: value, Recorded: true}},
	})
	require.Empty(t, problems)
	arguments := []string{"decided=" + value}
	r, err := Request{Runbook: "major_upgrade", Arguments: arguments, recordedArguments: arguments}.withoutRemovedArguments(doc)
	require.NoError(t, err)
	require.Equal(t, []string{"next_boot:*:dkms:r8125"}, r.Accept)
	require.Equal(t, arguments, r.Arguments)
}
