package runbooks_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestAGroupOverridesTheGroupsThatContainIt(t *testing.T) {
	group := func(name, hosts string) string {
		return fmt.Sprintf("group %q {\nhosts = %s\nvars = { from = %[1]q }\n}\n", name, hosts)
	}
	child, other := group("child", "[host.a]"), group("other", "[host.a, host.b]")
	for name, c := range map[string]struct{ text, want string }{
		"child first":    {child + group("parent", "[group.child, host.b]"), "child"},
		"parent first":   {group("parent", "group.child") + child, "child"},
		"grandparent":    {child + "group \"middle\" { hosts = group.child }\n" + group("top", "group.middle"), "child"},
		"by its hosts":   {child + group("parent", "concat(group.child.hosts, [host.b])"), "child"},
		"by a local":     {child + "locals { members = [group.child.hosts] }\n" + group("parent", "local.members"), "child"},
		"unrelated":      {child + other, "other"},
		"a selection":    {child + group("some", "[for h in group.child.hosts : h if h.vars.n == 1]"), "some"},
		"one in between": {child + other + group("parent", "group.child"), "other"},
		"a later parent": {other + "group \"bare\" { hosts = host.a }\n" + group("parent", "group.bare"), "parent"},
	} {
		t.Run(name, func(t *testing.T) {
			doc, diags := load(t, twoHosts+c.text, runbooks.Options{})
			require.Empty(t, diags)
			host, _ := doc.Site.Host("a")
			require.Equal(t, c.want, host.Vars["from"].AsString())
		})
	}
}
