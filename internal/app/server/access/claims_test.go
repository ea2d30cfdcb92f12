package access

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGroupsMayLieInNestedClaims(t *testing.T) {
	var c claims
	require.NoError(t, json.Unmarshal([]byte(`{
		"realm_access": {"roles": ["a"]},
		"resource_access": {"pxrun": {"roles": ["b"]}},
		"https://example.org/groups": ["c"]
	}`), &c))
	for name, want := range map[string]any{
		"realm_access.roles": "a", "resource_access.pxrun.roles": "b", "https://example.org/groups": "c",
		"realm_access.roles.a": nil, "missing.roles": nil,
	} {
		require.Equal(t, []any{want}, c.groups(name), name)
	}
}
