package access

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/stretchr/testify/require"
)

func TestDeprecatedRealmOptionsCountByTheirMeaning(t *testing.T) {
	type values = object.Values
	old := values{"secure": "1", syncDefaults: "remove-vanished=entry;properties;acl"}
	for name, c := range map[string]struct {
		want    values
		changed []string
	}{
		"secure is ldaps":      {values{"mode": "ldaps"}, nil},
		"secure is not ldap":   {values{"mode": "ldap"}, []string{"mode"}},
		"mode replaces secure": {values{"mode": "ldaps", "secure": ""}, []string{"mode", "secure"}},
		"no mode":              {values{"mode": ""}, nil},
		"full and purge":       {values{syncDefaults: "full=1,purge=1"}, nil},
		"only purge":           {values{syncDefaults: "purge=1"}, []string{syncDefaults}},
	} {
		var changed []string
		for _, d := range diffRealm(old, c.want) {
			changed = append(changed, d.Name)
		}
		require.Equal(t, c.changed, changed, name)
	}
	omitSecure("corp", old)
	require.Equal(t, "ldaps", old["mode"])
	require.NotContains(t, old, "secure")
}
