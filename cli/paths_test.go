package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARunbookMayShareItsNameWithAFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for file, text := range map[string]string{
		"main.hcl": `runbook "ha" {}`, "ha": "#!/bin/sh\necho notes\n", "rolling_upgrade/log.txt": "",
		"site/site.hcl": "runbook \"site\" {}\nrunbook \"other\" {}", "one/one.hcl": `runbook "one" {}`,
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	for words, runbook := range map[string]string{
		"ha": "ha", "ha main.hcl": "ha", "rolling_upgrade site": "rolling_upgrade", "site site": "site", "site other": "other", "site": "", "one": "", "./ha": "",
	} {
		var o runOptions
		require.NoError(t, o.arguments(&app{}, strings.Fields(words)))
		require.Equal(t, runbook, o.Runbook, words)
	}
}
