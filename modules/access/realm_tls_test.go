package access

import (
	"maps"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/require"
)

func TestANewDirectoryGetsVerifiedTLSUnlessTheTaskChooses(t *testing.T) {
	type values = object.Values
	for name, c := range map[string]struct{ declared, added values }{
		"nothing":         {nil, values{"mode": "ldaps", "verify": "1"}},
		"the plain port":  {values{"port": "389"}, values{"mode": "ldap+starttls", "verify": "1"}},
		"the catalog":     {values{"port": "3268"}, values{"mode": "ldap+starttls", "verify": "1"}},
		"another port":    {values{"port": "1636"}, values{"mode": "ldaps", "verify": "1"}},
		"only TLS":        {values{"mode": "ldap+starttls"}, values{"verify": "1"}},
		"no TLS":          {values{"mode": "ldap"}, nil},
		"no verification": {values{"verify": "0"}, values{"mode": "ldaps"}},
		"verification":    {values{"verify": "1"}, values{"mode": "ldaps"}},
		"the old switch":  {values{"secure": "1"}, values{"verify": "1"}},
		"switched off":    {values{"secure": "0"}, nil},
		"OpenID":          {values{"type": "openid"}, nil},
	} {
		step := reconcile.Step{Action: module.Create, Want: object.Object{Values: values{"type": "ldap"}}}
		maps.Copy(step.Want.Values, c.declared)
		added := defaultProtection(step)
		require.True(t, maps.Equal(c.added, added), "%s: %v", name, added)
		step.Action = module.Update
		require.Empty(t, defaultProtection(step), name)
	}
}
