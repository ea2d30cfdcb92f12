package replay

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredSkippedStep(t *testing.T) {
	var past []Entry
	require.NoError(t, json.Unmarshal([]byte(`[{"kind":"skipped","scope":"save"},{"kind":"reopened","scope":"save"}]`), &past))
	require.True(t, New(Config{Past: past[:1]}).IsSkipped("save"))
	require.False(t, New(Config{Past: past}).IsSkipped("save"))
}
