package certificate

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/zclconf/go-cty/cty"
)

//go:embed certificate.md
var certificateDoc string

type certificateArgs struct {
	Chain string        `hcl:"chain,optional" doc:"PEM certificate, followed by its issuers." example:"file(\"pve1.pem\")"`
	Key   secret.String `hcl:"key,optional" doc:"PEM private key (default: the node's current key)."`
	Allow []string      `hcl:"allow,optional" doc:"Problems to ignore, such as expired."`
	object.Presence
}

// Traits implements traits.Declarer.
func (*certificateArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          8,
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "security"},
		NotInSnapshot: true,
	}
}

// Validate checks what needs no node.
func (a *certificateArgs) Validate() error {
	if err := checkAllow(a.Allow, "expired, not_yet_valid, chain_order, other_name, acme_domains, unverified"); err != nil {
		return schema.At("allow", err)
	}
	switch {
	case strings.Contains(a.Chain, "PRIVATE KEY-----"):
		return schema.At("chain", errors.New("the chain contains a private key: remove the key from \"chain\", and set the \"key\" argument to a secret"))
	case a.Chain == "" && a.Ensure != "absent":
		return schema.At("chain", errors.New("a certificate needs a chain"))
	}
	return nil
}

type certificateOutputs struct {
	Fingerprint string `hcl:"fingerprint" doc:"SHA-256 fingerprint of the served certificate."`
}

type certificateModule struct{ module.Module }

func certificate() module.Module {
	return certificateModule{module.Define(module.Spec{
		Name: "certificate", Summary: "Install your own SSL/TLS certificate for a node's web interface and API",
		Doc: certificateDoc, Scope: module.PerHost,
	}, module.Funcs[certificateArgs, certificateOutputs]{
		Plan: planCertificate,
		Read: func(ctx context.Context, t module.Target, _ certificateArgs) (certificateOutputs, error) {
			n, err := plannedNode(ctx, t, t.Host().Name)
			if err != nil {
				return certificateOutputs{}, err
			}
			return certificateOutputs{n.served.fingerprint()}, nil
		},
	})}
}

func certificateID(node string) string { return "certificate/" + node }

func planCertificate(ctx context.Context, t module.Target, a certificateArgs) ([]module.Change, error) {
	module.ClaimOnHost(t, "certificate").Arguments(a, "chain")
	n, err := plannedNode(ctx, t, t.Host().Name)
	if err != nil {
		return nil, err
	}
	if r := n.unverifiable(a.Allow); r != nil {
		return nil, r
	}
	if err := n.onlyTask(t); err != nil {
		return nil, err
	}
	if a.Ensure == "absent" {
		return n.writable(n.planRemoval(a.Allow))
	}
	want, err := parseChain(a.Chain)
	if err != nil {
		return nil, n.refuse(module.Diagnosis{Saw: "chain: " + err.Error(), Want: "certificates in PEM format",
			Fix: `write chain = file("NAME.pem"); if the file is in DER format, convert it with openssl x509 -inform der`})
	}
	key, err := n.keyFor(want, a.Key)
	if err != nil {
		return nil, err
	}
	installed := want.equal(n.custom) && want.hasKey(n.key)
	done := installed && n.serves(want, a.Allow)
	var refusals module.Refusals
	for _, f := range n.flaws(want, t.WallTime(), t.Host().Address) {
		switch {
		case slices.Contains(a.Allow, f.Allow):
		case done: // a refusal would prevent nothing, and stop the site's other tasks
			t.Output().Found(finding.Finding{Subject: "the certificate", Host: n.name, State: finding.Failing, Text: f.Saw})
		case depends.InRecovery(t): // it comes back as it was
			t.Warn(n.name, f.Saw)
		default:
			refusals = append(refusals, n.refuse(f))
		}
	}
	switch {
	case refusals != nil:
		return nil, refusals
	case done:
		return nil, nil
	case installed:
		return []module.Change{n.restartChange(certificateID(n.name), want, a.Allow)}, nil
	}
	// The chain is no secret, but would fill every message about the call.
	pair := map[string][]secret.String{"certificates": {secret.New(want.pem())}}
	if !key.Empty() {
		pair["key"] = []secret.String{key}
	}
	c := n.change(api.Call{Method: http.MethodPost, Params: url.Values{"force": {"1"}}, Secrets: pair}, want, a.Allow)
	c.Summary = fmt.Sprintf("install %s on %s, and restart pveproxy", want, n.name)
	after := want.shown()
	if !want.hasKey(n.key) {
		after["key"] = secret.Masked
	}
	if c.After = after; !n.hasCustom {
		c.Action = module.Create
	}
	return n.writable([]module.Change{c})
}

// keyFor returns the key to upload with a chain. It is empty if the node's is to be used.
func (n *node) keyFor(want chain, given secret.String) (key secret.String, err error) {
	if !given.Empty() {
		if key, err = want.keyOf(given); err != nil {
			return key, n.refuse(module.Diagnosis{Saw: err.Error(), Want: "the unencrypted key of the chain's first certificate",
				Fix: "check the key file and the chain file; openssl pkey -in KEY prints a key without its passphrase"})
		}
	}
	switch {
	case want.hasKey(n.key):
	case n.keyFile != customKey:
		err = n.refuse(module.Diagnosis{Saw: "pveproxy reads its key from " + n.keyFile + ", which does not match " + want.String(),
			Want: "a matching key", Fix: "replace that file, or remove TLS_KEY_FILE from /etc/default/pveproxy"})
	case given.Empty():
		err = n.refuse(module.Diagnosis{Saw: "the node does not have the key of " + want.String(), Want: "its private key",
			Fix: "set the argument \"key\" to a secret"})
	}
	return key, err
}

func (n *node) flaws(c chain, now time.Time, address string) []module.Diagnosis {
	flaws := c.flaws(now, n.names(address))
	if len(n.acme.domains) > 0 {
		flaws = append(flaws, module.Diagnosis{Allow: "acme_domains",
			Saw: "the node has the ACME domains " + strings.Join(n.acme.names(), ", ") +
				": the node's daily ACME job replaces the certificate 30 days before it expires", Want: "no ACME domains",
			Fix: fmt.Sprintf("put an acme task with domains = { %s = [] } before this task", n.name)})
	}
	return flaws
}

func (n *node) planRemoval(allow []string) []module.Change {
	if !n.hasCustom && (n.key == nil || n.keyFile != customKey) {
		if n.serves(n.own, allow) {
			return nil
		}
		return []module.Change{n.restartChange(certificateID(n.name), n.own, allow)}
	}
	c := n.change(api.Call{Method: http.MethodDelete}, n.own, allow)
	c.Summary = fmt.Sprintf("remove the custom certificate of %s, and restart pveproxy with the default certificate", n.name)
	c.Action, c.Risk, c.Final = module.Delete, module.RiskDestructive, "the removal of a certificate's private key"
	return []module.Change{c}
}

// change writes the files with a call, and then makes pveproxy serve a chain.
func (n *node) change(call api.Call, want chain, allow []string) module.Change {
	call.Path = api.Join("/nodes", n.name, "certificates", "custom")
	c := module.Change{ID: certificateID(n.name), Host: n.name, Action: module.Update, Predicted: n.forecast, Setting: true}
	if n.custom != nil {
		c.Before = n.custom.shown()
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		now, err := n.readAgain(ctx, t)
		if err != nil {
			return err
		}
		if !now.custom.equal(n.custom) {
			return n.changedMeanwhile("the certificate")
		}
		if err := members.Call(ctx, t, n.name, call, nil); err != nil {
			return err
		}
		return n.restart(ctx, t, want, allow)
	}
	return c
}

// Declares implements module.Declarer.
func (certificateModule) Declares(t module.Target, _ any) []string {
	return []string{certificateID(t.Host().Name)}
}

// Existing implements object.Source. A certificate that ACME renews belongs to the module acme.
func (certificateModule) Existing(ctx context.Context, name string, conn transport.Conn) ([]object.Declared, error) {
	f, err := readFiles(ctx, conn, name)
	if err != nil || !f.hasCustom || len(f.acme.domains) > 0 && f.whyOrder(f.acme, "") == "" {
		return nil, err
	}
	n, err := readNode(ctx, conn, name)
	if err != nil {
		return nil, err
	}
	task := object.Declared{Name: name, IDs: []string{certificateID(name)}}
	if !n.custom.hasKey(n.key) || !n.serves(n.custom, []string{"unverified"}) {
		task.Notes = []string{"the custom certificate of " + name + " is not imported: pveproxy does not serve it"}
		return []object.Declared{task}, nil
	}
	task.Args = []object.Arg{{Name: "chain", Value: cty.StringVal(n.custom.pem())}}
	if n.served == nil {
		task.Args = append(task.Args, object.Arg{Name: "allow", Value: object.Texts([]string{"unverified"})})
	}
	task.Notes = []string{"the key of the certificate of " + name + " is not imported: set the argument \"key\" before you reinstall the node"}
	return []object.Declared{task}, nil
}
