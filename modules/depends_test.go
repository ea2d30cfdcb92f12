package modules_test

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

type task = depends.Task

func describe(name, label string, args cty.Value, nodes []inventory.Host) task {
	m, _ := module.NewRegistry(modules.All()...).Get(name)
	return depends.Describe(m, label, args, nodes)
}

func on(name, host string) task {
	t := describe(name, "", cty.NilVal, nil)
	t.Host = host
	return t
}

func TestWhichFailedTaskExplainsALaterFailure(t *testing.T) {
	with := func(name, value string) cty.Value {
		return cty.ObjectVal(map[string]cty.Value{name: cty.StringVal(value)})
	}
	nodes := func(link string) []inventory.Host {
		links := []inventory.Link{{Address: netip.MustParseAddr(link)}}
		return []inventory.Host{{Name: "b", Node: &inventory.Node{Links: links}}}
	}
	user := func(args cty.Value) task { return describe("acl", "", args, nil) }
	linked := func(link string) task { return describe("cluster_create", "", cty.NilVal, nodes(link)) }
	nas := describe("storage", "nas", cty.NilVal, nil)
	network := describe("network", "", cty.ObjectVal(map[string]cty.Value{"bridge": with("address", "10.0.0.1/24")}), nil)
	join := describe("node_join", "", cty.NilVal, nodes("10.0.0.2"))
	group := user(cty.ObjectVal(map[string]cty.Value{"nodes": with("b", "1")}))
	nginx := on("package", "a")
	unreached := on("cluster_create", "")
	unreached.Unreached = true
	for name, tt := range map[string]struct {
		earlier, later task
		saw            string
		want           bool
	}{
		"named and missed":   {nas, user(with("storage", "nas")), "there is no storage nas.", true},
		"a longer name":      {nas, user(with("storage", "nas-2")), "there is no storage nas-2", false},
		"another kind":       {nas, user(with("pool", "nas")), "there is no pool nas", false},
		"another problem":    {nas, user(with("storage", "nas")), "too many cores", false},
		"an image":           {describe("image", "", with("name", "d.qcow2"), nil), user(with("image", "nas:import/d.qcow2")), "nas takes no import", true},
		"a link":             {network, linked("10.0.0.1"), "no interface has 10.0.0.1", true},
		"another link":       {network, linked("10.0.0.11"), "no interface has 10.0.0.11", false},
		"the key of a map":   {join, group, `"b" is not a node of the cluster`, true},
		"the whole cluster":  {on("cluster_create", ""), task{Module: "user"}, "no member", true},
		"a node is down":     {unreached, task{Module: "user"}, "no group", false},
		"the same host":      {nginx, on("service", "a"), "no unit", true},
		"another host":       {nginx, on("service", "b"), "no unit", false},
		"nothing that lasts": {describe("preflight", "nas", cty.NilVal, nil), user(with("id", "nas")), "nas", false},
	} {
		require.Equal(t, tt.want, tt.earlier.Explains(tt.later, tt.saw), name)
	}
}
