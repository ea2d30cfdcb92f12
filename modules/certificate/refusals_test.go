package certificate

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/assert"
)

func cannedSession(t *testing.T, facts ...canned.Fact) *reconcile.Session {
	target := canned.New(t, facts...).Target
	return &reconcile.Session{Node: "pve1", Conn: target.Conns["pve1"], Target: target}
}

func TestWhenNoAccountIsRegistered(t *testing.T) {
	const meta = "/cluster/acme/meta"
	complete := accountArgs{Account: "main", Directory: "https://ca.example/acme", Contact: []string{"a@example.com"}}
	pending := canned.All(canned.Says(accountPath, `[{"name":"main"}]`), canned.Says(accountPath+"/main", "{}"))
	for want, c := range map[string]struct {
		args  accountArgs
		given canned.Fact
	}{
		"":                           {complete, canned.Says(meta, "{}")},
		"the account does not exist": {accountArgs{Account: "main"}, nil},
		"has not finished":           {complete, pending},
		"cannot query the CA":        {complete, canned.Fails(meta, "connection refused")},
		"has terms of service":       {complete, canned.Says(meta, `{"termsOfService":"https://ca.example/terms"}`)},
		"external account binding":   {complete, canned.Says(meta, `{"externalAccountRequired":1}`)},
	} {
		_, err := planAccount(t.Context(), cannedSession(t, canned.Says(accountPath, "[]"), c.given), c.args)
		testkit.Refused(t, err, want)
	}
}

func TestWhichPluginsAreRefused(t *testing.T) {
	for _, c := range []struct{ api, data, allow, want string }{
		{"cf", "CF_Token=x", "", ""},
		{"cf", "CF_Token=x\nsome text", "", "setting 2 of the argument \"data\" is not NAME=VALUE"},
		{"cf", "", "", "the task has no data"},
		{"cf", "", "no_plugin_data", ""},
		{"dns_cf", "CF_Token=x", "", `does not support the DNS provider "dns_cf"`},
	} {
		s := cannedSession(t, canned.Says("challenge-schema", `[{"id":"cf"}]`))
		p := plugin{pluginArgs: pluginArgs{API: c.api, Data: secret.New(c.data)}, Allow: strings.Fields(c.allow)}
		testkit.Refused(t, checkPlugin(t.Context(), s, p, reconcile.Step{Action: module.Create}), c.want)
	}
}

func TestACertificateChangesOnlyWithQuorum(t *testing.T) {
	for _, c := range []struct {
		readOnly bool
		changes  int
		want     string
	}{{false, 1, ""}, {true, 0, ""}, {true, 1, "the node has no quorum"}} {
		n := &node{}
		n.readOnly = c.readOnly
		_, err := n.writable(make([]module.Change, c.changes))
		testkit.Refused(t, err, c.want)
	}
}

func TestOneTaskChangesANodesCertificate(t *testing.T) {
	const twice = "an earlier task changes the node's certificate too"
	for id, want := range map[string]string{orderID("pve2"): "", orderID("pve1"): twice, certificateID("pve1"): twice} {
		target := testkit.NewTarget(t, "pve1", nil)
		target.Earlier = []module.Planned{{Effects: traits.Opaque, Change: module.Change{ID: id}}}
		testkit.Refused(t, (&node{name: "pve1"}).onlyTask(target), want)
	}
}

func TestAProxyThatRunsMustShowItsCertificate(t *testing.T) {
	for _, c := range []struct {
		node        node
		allow, want string
	}{
		{node{}, "", ""},
		{node{running: true, served: chain{issue(t, nil, "leaf").cert}}, "", ""},
		{node{running: true}, "", "a TLS handshake"},
		{node{running: true}, "unverified", ""},
	} {
		testkit.Refused(t, c.node.unverifiable(strings.Fields(c.allow)), c.want)
	}
}

func TestWhatANodeRenewsWithIsNotRemoved(t *testing.T) {
	const needed = "pve1 needs this account or plugin to renew pve1.example.com"
	for id, want := range map[string]string{
		accounts.ID("", "main"): needed,
		accounts.ID("", "old"):  "",
		plugins.ID("", "dns"):   needed,
		plugins.ID("", "old"):   "",
	} {
		s := cannedSession(t,
			canned.Says(canned.Anything, ""),
			canned.Says("/etc/pve/.members", `{"nodename":"pve1"}`),
			canned.Says("pve1/config", "acme: account=main\nacmedomain0: pve1.example.com,plugin=dns\n"),
		)
		testkit.Refused(t, unused(t.Context(), s, acmeArgs{}, []module.Change{{ID: id}}), want)
	}
}

// withAccount is a cluster with the ACME account main, no domains and no custom certificates.
func withAccount() canned.Fact {
	return canned.All(
		canned.Says(canned.Anything, ""),
		canned.Says(accountPath, `[{"name":"main"}]`),
		canned.Says(accountPath+"/main", `{"location":"https://ca.example/1"}`),
		canned.Says(plugins.Collection.Path, "[]"),
		canned.Fails("pveproxy-ssl", "No such file or directory"),
	)
}

func TestWhenNoCertificateIsOrdered(t *testing.T) {
	for _, c := range []struct{ node, settings, want string }{
		{"pve1", "", ""},
		{"pve9", "", "the cluster has no node pve9"},
		{"pve1", "TLS_KEY_FILE=/srv/key\n", "an order creates a new key"},
	} {
		args := acmeArgs{accountArgs: accountArgs{Account: "main"}, Order: true, Allow: []string{"unverified"}}
		args.Domains = map[string][]string{c.node: {"pve.example.com"}}
		target := canned.New(t, withAccount(), canned.Says("/etc/default/pveproxy", c.settings)).Target
		_, err := planACME(t.Context(), target, args)
		testkit.Refused(t, err, c.want)
	}
}

func TestDomainsThatChangedAfterThePlanAreKept(t *testing.T) {
	const planned = "acmedomain0: a.example.com\n"
	for now, want := range map[string]string{planned: "", "acmedomain0: b.example.com\n": "somebody else has changed"} {
		removed := canned.After("pvesh set", canned.Says("cat .*pve1/config", ""))
		c := canned.New(t, withAccount(), canned.Says("cat .*pve1/config", now), removed)
		n := &node{name: "pve1", files: files{acme: parseACME(planned)}}
		testkit.Refused(t, n.domainsChange(acmeConfig{}, false).Apply(t.Context(), c.Target), want)
		assert.Equal(t, want == "", c.Writes() != "", want)
	}
}
