package access

import (
	"net/url"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// declaring reads MODULE?NAME=VALUE&…, where unknown=NAME is an argument that only a run knows.
func declaring(text string) rights.Task {
	name, query, _ := strings.Cut(text, "?")
	values, _ := url.ParseQuery(query)
	return rights.Task{Runbook: "other", Module: name, Values: values, Unknown: values["unknown"]}
}

func TestWhatACompleteListRevokes(t *testing.T) {
	st := state{
		realms.Name: {"pve": {"type": "pve"}, "corp": {"type": "ldap"}},
		users.Name:  {root: {}, "ben@pve": {"groups": "ops"}, "dee@corp": {"groups": "it-corp"}},
		groups.Name: {"ops": {}, "it-corp": {}},
		tokens.Name: {"ben@pve!ci": {"privsep": "1"}},
		acls.Name:   object.Objects{"/vms:user:ben@pve:Admin": {}, "/:user:gone@pve:Admin": {}},
	}
	names := map[string]string{
		"acl//vms:user:ben@pve:Admin": "entry", "api_token/ben@pve!ci": "token",
		"user/ben@pve/groups/ops": "member", "user/ben@pve": "user",
	}
	for _, c := range []struct{ tasks, revoked string }{
		{"", "entry token member user"},
		{"user_group?id=it-corp", "entry token member user"},
		{"user?id=ben@pve", "entry token member"},
		{"user?id=ben@pve&groups=ops&unknown=password", "entry token"},
		{"user?id=ben@pve&ensure=absent", "entry token member user"},
		{"api_token?id=ben@pve!ci", "entry member"},
		{"api_token?id=ben@pve!new", "entry token member"},
		{"api_object?path=/access/users/ben@pve&values=ops", "entry token"},
		{"acl?path=vms/&roles=Audit,Admin&users=ben@pve", "token member"},
		{"acl?path=/vms&roles=Audit&users=ben@pve", "entry token member"},
		{"acl?path=/&roles=Admin&users=ben@pve", "entry token member"},
		{"acl?path=/vms&roles=Admin&unknown=users", "token member"},
		{"acl?path=/vms&roles=Admin&unknown=users access_complete?ignore_runbooks=other", "entry token member user"},
		{"access_complete?keep=b*@pve", ""},
		{"access_complete?keep=ben@pve!ci", "entry member"},
		{"access_complete?keep=@ops", "entry token"},
		{"access_complete?keep=/vms", "token member"},
	} {
		found := lists.Filter(undeclared(st, lists.Map(strings.Fields(c.tasks), declaring)), extra.Revocable)
		revoked := lists.Map(found, func(e extra) string { return names[e.Object] })
		assert.Equal(t, c.revoked, strings.Join(revoked, " "), c.tasks)
	}
}

func TestACompleteListIsGuarded(t *testing.T) {
	plan := func(a completeArgs, facts ...canned.Fact) ([]module.Change, error) {
		s := populated(t, append(facts, canned.Says(groups.Path, "[]"))...)
		s.Target.(*canned.Target).AllTasks = func([]string, ...string) rights.Tasks { return nil }
		return planComplete(t.Context(), s.Target, a)
	}
	_, err := plan(completeArgs{})
	require.ErrorContains(t, err, "the last administrator")

	allowed := completeArgs{Guard: Guard{AllowLast: []string{"ann@pve"}}}
	changes, err := plan(allowed)
	require.NoError(t, err)
	require.NotEmpty(t, changes)

	changes, err = plan(allowed, canned.InRecovery)
	require.NoError(t, err)
	require.Empty(t, changes)

	_, err = planComplete(t.Context(), populated(t).Target, allowed)
	require.ErrorContains(t, err, "cannot read all of the site's declarations")
}

func TestAnUndeclaredPoolThatInheritsRights(t *testing.T) {
	for _, c := range []struct {
		path, propagate, guests, task string
		shown                         bool
	}{
		{"/pool/a", "1", "100", "pool?id=a", true},
		{"/pool", "1", "100", "pool?id=a", true},
		{"/pool/a", "0", "100", "pool?id=a", false},
		{"/pool/a", "1", "", "pool?id=a", false},
		{"/pool/c", "1", "100", "pool?id=a", false},
		{"/pool/a", "1", "100", "pool?id=a/b", false},
		{"/pool/a", "1", "100", "access_complete?keep=/pool/a/b", false},
	} {
		st := state{
			acls.Name:  {c.path + ":group:ops:Admin": {"propagate": c.propagate}},
			pools.Name: {"a/b": {"vms": c.guests}},
		}
		assert.Equal(t, c.shown, len(undeclaredPools(st, rights.Tasks{declaring(c.task)})) > 0, c)
	}
}
