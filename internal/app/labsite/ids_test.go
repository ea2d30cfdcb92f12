package labsite

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

func TestTheIDsOfLabsNeedOnlyTheirKeys(t *testing.T) {
	state := storedkit.Folder(t, storedkit.Files{"lab/running/id_ed25519": "key", "lab/running/lab.json": "not read", "lab/stopped/lab.log": ""})
	require.Equal(t, []string{"2c70e12b7a0646f9"}, IDs(state))
}
