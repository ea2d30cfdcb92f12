package lsp

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFileOfALibraryIsCheckedThroughItsSite(t *testing.T) {
	e := startEditor(t, map[string]string{"site.hcl": "library \"base\" { source = \"lib\" }\nvariable \"size\" { default = 1 }\n"})
	require.NoError(t, os.Mkdir(filepath.Join(e.folder, "lib"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(e.folder, "lib/a.hcl"), nil, 0o600))
	e.open("lib/a.hcl", "locals { size = var.size }\n")
	problems := e.until("lib/a.hcl")
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, "cannot read var.size")
}
