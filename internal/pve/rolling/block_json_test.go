package rolling

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/stretchr/testify/require"
)

func TestBlockJSONAlwaysHasOverride(t *testing.T) {
	data, err := json.Marshal([]Block{{Fix: "f"}, {Fix: "f", Override: permit.Text("o")}})
	require.NoError(t, err)
	require.JSONEq(t, `[
		{"gate": "", "problem": "drain", "saw": "", "want": "", "fix": "f", "override": "f"},
		{"gate": "", "problem": "drain", "saw": "", "want": "", "fix": "f", "override": "o"}
	]`, string(data))
}
