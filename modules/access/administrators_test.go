package access

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestLockout(t *testing.T) {
	const now = 1_800_000_000 // in 2027
	site := state{
		"realm": {"pam": {}, "pve": {}, "corp": {}},
		"role": object.Objects{
			"Administrator": {"privs": "Permissions.Modify,Sys.Modify"}, "Boss": {"privs": "Permissions.Modify"},
			"PVEAdmin": {"privs": "User.Modify"}, "NoAccess": {},
		},
		"user": {root: {}, "ann@corp": {"groups": "admins,dev"}, "bob@pve": {}, "old@pve": {"expire": "2020-01-01"}, "x@gone": {}},
		"acl": {
			"/:group:admins:Boss": {}, "/:user:old@pve:Administrator": {}, "/:user:x@gone:Administrator": {},
			"/vms:user:bob@pve:Administrator": {}, "/:token:bob@pve!ci:Administrator": {},
		},
	}
	change := func(id string, action module.Action, set forecast.Fields) module.Change {
		kind, key, _ := strings.Cut(id, "/")
		return module.Change{Action: action, Intent: forecast.Several{forecast.Object{Kind: kind, Key: key}, set}}
	}
	add := func(id string) module.Change { return change(id, module.Create, nil) }
	remove := func(id string) module.Change { return change(id, module.Delete, nil) }
	set := func(id, field, value string) module.Change {
		return change(id, module.Update, forecast.Fields{field: value})
	}
	type changes = []module.Change
	ann, bob, noRoot := []string{"ann@corp"}, add("acl//:user:bob@pve:Administrator"), set("user/"+root, "enable", "0")
	for name, c := range map[string]struct {
		earlier changes
		change  module.Change
		lost    []string
		none    bool
	}{
		"deleted":                 {change: remove("user/ann@corp"), lost: ann},
		"disabled":                {change: set("user/ann@corp", "enable", "0"), lost: ann},
		"expired":                 {change: set("user/ann@corp", "expire", "2026-01-01"), lost: ann},
		"expires later":           {change: set("user/ann@corp", "expire", "2030-01-01"), lost: ann},
		"leaves the group":        {change: set("user/ann@corp", "groups", "dev"), lost: ann},
		"leaves all groups":       {change: set("user/ann@corp", "groups", ""), lost: ann},
		"leaves another group":    {change: set("user/ann@corp", "groups", "admins")},
		"group deleted":           {change: remove("user_group/admins"), lost: ann},
		"realm deleted":           {change: remove("realm/corp"), lost: ann},
		"role deleted":            {change: remove("role/Boss"), lost: ann},
		"role changed":            {change: set("role/Boss", "privs", "Sys.Modify"), lost: ann},
		"entry revoked":           {change: remove("acl//:group:admins:Boss"), lost: ann},
		"NoAccess for a group":    {change: add("acl//:group:dev:NoAccess"), lost: ann},
		"own entry is weaker":     {change: add("acl//:user:ann@corp:PVEAdmin"), lost: ann},
		"NoAccess further down":   {change: add("acl//vms:user:ann@corp:NoAccess")},
		"own entry wins":          {earlier: changes{add("acl//:user:ann@corp:Boss")}, change: add("acl//:group:dev:NoAccess")},
		"successor":               {earlier: changes{bob}, change: remove("user/ann@corp")},
		"successor made anew":     {earlier: changes{bob, remove("user/bob@pve"), add("user/bob@pve")}, change: remove("user/ann@corp"), lost: ann},
		"root disabled":           {change: noRoot},
		"last without root":       {earlier: changes{noRoot}, change: remove("user/ann@corp"), lost: ann, none: true},
		"root is the last":        {earlier: changes{remove("user/ann@corp")}, change: noRoot, lost: []string{root}, none: true},
		"only root to begin with": {earlier: changes{remove("user/ann@corp")}, change: remove("user/bob@pve")},
		"the last root expires": {
			earlier: changes{remove("user/ann@corp")}, change: set("user/"+root, "expire", "2030-01-01"), lost: []string{root},
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := site.after(forecast.Own(0, c.earlier...))
			lost, none := lockout(before, before.after(forecast.Own(0, c.change)), now)
			require.Equal(t, c.lost, lost)
			require.Equal(t, c.none, none)
		})
	}
}

func TestExpiryHasOneSpelling(t *testing.T) {
	for text, want := range map[string]string{
		"": never, never: never, "2030-01-31": "2030-01-31", "2030-01-30T19:00:00-05:00": "2030-01-31",
		"2030-01-31T18:00:00+01:00": "2030-01-31T17:00:00Z", "1893456000000": "1893456000000",
		"1970-01-01": "", "2030-02-30": "", "31.01.2030": "", "2030": "", "20300131": "",
	} {
		seconds, err := expirySeconds(text)
		if want == "" {
			require.Error(t, err, text)
			continue
		}
		require.NoError(t, err, text)
		require.Equal(t, want, expiryText(seconds))
	}
}
