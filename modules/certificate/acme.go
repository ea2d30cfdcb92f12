package certificate

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed acme.md
var acmeDoc string

type acmeArgs struct {
	accountArgs
	Plugin  *pluginArgs         `hcl:"plugin,optional" doc:"DNS plugin (default: HTTP validation)."`
	Domains map[string][]string `hcl:"domains,optional" doc:"The complete list of domains for each node. An empty list removes the node's domains." example:"{ pve1 = [\"pve1.example.com\"] }"`
	Issuer  string              `hcl:"issuer,optional" doc:"Text that the issuer's name must contain." example:"\"Let's Encrypt\""`
	Order   bool                `hcl:"order,optional" default:"true" doc:"Order certificates when needed."`
	Allow   []string            `hcl:"allow,optional" doc:"Problems to ignore: no_plugin_data, unverified."`
}

// Traits implements traits.Declarer.
func (*acmeArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          7,
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "security"},
		NotInSnapshot: true,
	}
}

var email = lazy.Compile(`^[\w+~-]+(\.[\w+~-]+)*@[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)*$`)

// Validate checks what needs no cluster.
func (a *acmeArgs) Validate() error {
	if err := checkAllow(a.Allow, "no_plugin_data, unverified"); err != nil {
		return schema.At("allow", err)
	}
	for _, address := range a.Contact {
		if !email.MatchString(address) {
			return schema.At("contact", fmt.Errorf("%q is not an email address that Proxmox VE accepts", address))
		}
	}
	for _, node := range a.nodes() {
		if err := checkDomains(a.Domains[node], a.defaultPlugin()); err != nil {
			return schema.At("domains", fmt.Errorf("%s: %w", node, err))
		}
	}
	switch u, err := url.Parse(a.Directory); {
	case a.Directory != "" && (err != nil || u.Scheme != "https" || u.Host == ""):
		return schema.At("directory", fmt.Errorf("%q is not a URL that starts with https://", a.Directory))
	case (a.EABKeyID == "") != a.EABKey.Empty():
		return schema.At("eab_key_id", errors.New("external account binding needs both eab_key_id and eab_key"))
	case a.Plugin != nil && (!configID.MatchString(a.Plugin.ID) || a.Plugin.ID == standalone):
		return schema.At("plugin", fmt.Errorf("%q is not a valid plugin name: use %s; the name standalone is reserved", a.Plugin.ID, idRule))
	}
	return nil
}

const idRule = "two or more letters, digits, - and _, starting with a letter"

// ValidateTask checks the name of the account.
func (a *acmeArgs) ValidateTask(name string) error {
	if name = cmp.Or(a.Account, name); !configID.MatchString(name) {
		return fmt.Errorf("%q is not a valid ACME account name: set \"account\" to %s", name, idRule)
	}
	return nil
}

func (a *acmeArgs) nodes() []string { return slices.Sorted(maps.Keys(a.Domains)) }

func (a *acmeArgs) defaultPlugin() string {
	if a.Plugin == nil {
		return standalone
	}
	return a.Plugin.ID
}

// declaresAccount is false for a task that is only about a plugin or domains.
func (a *acmeArgs) declaresAccount() bool {
	return a.Directory != "" || len(a.Contact) > 0 || a.Plugin == nil && a.Domains == nil
}

type acmeModule struct{ module.Module }

func acme() module.Module {
	return acmeModule{module.Define(module.Spec{
		Name: "acme", Summary: "Get the nodes' SSL certificates from an ACME CA such as Let's Encrypt",
		Doc: acmeDoc, Scope: module.PerCluster,
	}, module.Funcs[acmeArgs, struct{}]{Plan: planACME})}
}

// Declares implements module.Declarer.
func (acmeModule) Declares(t module.Target, args any) (ids []string) {
	a, _ := args.(*acmeArgs)
	if a.declaresAccount() {
		ids = append(ids, accounts.ID("", cmp.Or(a.Account, t.Task())))
	}
	if a.Plugin != nil {
		ids = append(ids, plugins.ID("", a.Plugin.ID))
	}
	return append(ids, lists.Map(a.nodes(), domainsID)...)
}

func planACME(ctx context.Context, t module.Target, a acmeArgs) (changes []module.Change, err error) {
	module.Claim(t, "ACME", "ACME").Arguments(a, "domains")
	a.Account = cmp.Or(a.Account, t.Task())
	s, err := reconcile.Open(ctx, t, "ACME account "+a.Account)
	if err != nil {
		return nil, err
	}
	if a.declaresAccount() {
		if changes, err = planAccount(ctx, s, a.accountArgs); err != nil {
			return nil, err
		}
	}
	if a.Plugin != nil {
		more, err := plugins.Plan(ctx, s, plugin{*a.Plugin, a.Presence, a.Allow})
		if err != nil {
			return nil, err
		}
		changes = append(changes, more...)
	}
	if a.Ensure == "absent" {
		if err := unused(ctx, s, a, changes); err != nil {
			return nil, err
		}
	}
	var before []*node
	for _, name := range a.nodes() {
		if nodes := t.Cluster().Nodes; !slices.Contains(nodes, name) {
			return nil, &module.Refusal{
				Gate: "ACME domains of " + name, Want: "one of " + strings.Join(nodes, ", "), Fix: "correct the key in domains",
				Saw: strings.TrimSuffix(fmt.Sprintf("the cluster has no node %s.%s", name, diag.DidYouMean(name, nodes)), "."),
			}
		}
		if !t.Selected(name) {
			continue
		}
		n, err := plannedNode(ctx, t, name)
		if err != nil {
			return nil, err
		}
		more, err := n.planACME(ctx, t, a)
		if err == nil {
			more, err = n.writable(more)
		}
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(more, func(c module.Change) bool { return c.ID == orderID(name) }) {
			for _, earlier := range before {
				earlier.followed = true
			}
		}
		changes, before = append(changes, more...), append(before, n)
	}
	if a.Ensure == "absent" {
		slices.Reverse(changes)
	}
	return changes, nil
}

// unused refuses to remove an account or a plugin that a node goes on using. Proxmox VE would do it.
func unused(ctx context.Context, s *reconcile.Session, a acmeArgs, removals []module.Change) error {
	if len(removals) == 0 {
		return nil
	}
	all, err := readCluster(ctx, s.Conn)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		config, planned := forecast.Last[acmeConfig](forecast.Of(s.Target).On(name))
		if !planned {
			config = all[name].acme
		}
		if _, cleared := a.Domains[name]; cleared && s.Target.Selected(name) {
			continue
		}
		for _, c := range removals {
			uses := func(d domain) bool {
				return c.ID == plugins.ID("", d.plugin) || c.ID == accounts.ID("", config.account)
			}
			if user, ok := lists.Find(config.domains, uses); ok {
				return &module.Refusal{
					Gate: c.Summary, Saw: fmt.Sprintf("%s needs this account or plugin to renew %s", name, user.name),
					Want: "no node that uses the account or plugin",
					Fix:  fmt.Sprintf("add %s = [] to \"domains\", or first switch the node to another account or plugin", name),
				}
			}
		}
	}
	return nil
}

func (n *node) planACME(ctx context.Context, t module.Target, a acmeArgs) (changes []module.Change, err error) {
	want := newACME(a.Account, a.Domains[n.name], a.defaultPlugin())
	if a.Ensure == "absent" || len(want.domains) == 0 {
		if len(n.acme.domains) > 0 {
			changes = append(changes, n.domainsChange(acmeConfig{}, false))
		}
		return changes, nil
	}
	if !a.Order && want.equal(n.acme) {
		return nil, nil
	}
	if err := n.onlyTask(t); err != nil {
		return nil, err
	}
	use, err := planUse(ctx, t, a, n, want)
	if err != nil {
		return nil, err
	}
	if !want.equal(n.acme) {
		changes = append(changes, n.domainsChange(want, use.newCA))
	}
	if !a.Order {
		return changes, nil
	}
	if r := n.unverifiable(a.Allow); r != nil {
		return nil, r
	}
	why := n.whyOrder(want, a.Issuer)
	switch {
	case why != "":
	case use.newCA:
		why = otherCA
	case !n.custom.hasKey(n.key):
		why = "the key of its certificate is missing"
	case !n.serves(n.custom, a.Allow):
		return append(changes, n.restartChange("acme_restart/"+n.name, n.custom, a.Allow)), nil
	default:
		if end := n.custom[0].NotAfter; t.WallTime().After(end) {
			t.Output().Found(finding.Finding{
				Subject: "the certificate", Host: n.name, State: finding.Failing,
				Text: fmt.Sprintf("%s expired on %s: see why the node's task acmerenew fails", n.custom, day(end)),
			})
		}
		return changes, nil
	}
	if n.keyFile != customKey {
		return nil, n.refuse(module.Diagnosis{Saw: "pveproxy reads its key from " + n.keyFile + ", but an order creates a new key",
			Want: "no TLS_KEY_FILE", Fix: "remove TLS_KEY_FILE from /etc/default/pveproxy"})
	}
	return append(changes, n.orderChange(a, want, why, use.limit)), nil
}

// use is what follows from the account and the plugins that a node is to use.
type use struct {
	// newCA says that the node has used another directory so far, or none.
	newCA bool
	limit time.Duration
}

// planUse refuses an account or a plugin that neither exists nor is declared.
func planUse(ctx context.Context, t module.Target, a acmeArgs, n *node, want acmeConfig) (u use, err error) {
	s, err := reconcile.Open(ctx, t, "ACME domains of "+n.name)
	if err != nil {
		return u, err
	}
	if !a.declaresAccount() {
		if err := s.Needs(ctx, accounts.Collection, a.Account); err != nil {
			return u, err
		}
	}
	known, err := s.List(ctx, accounts.Collection)
	if err != nil {
		return u, err
	}
	old, directory := known[n.acme.account]["directory"], cmp.Or(known[a.Account]["directory"], a.Directory)
	u = use{newCA: n.acme.account != a.Account && (old == "" || old != directory), limit: orderWait}
	for _, d := range want.domains {
		have, err := s.Find(ctx, plugins.Collection, d.plugin)
		if err != nil {
			return u, err
		}
		delay, _ := strconv.Atoi(cmp.Or(have["validation-delay"], "30"))
		switch own := d.plugin == a.defaultPlugin(); {
		case d.plugin == standalone:
		case own && a.Plugin.Delay != nil:
			delay = *a.Plugin.Delay
		case !own:
			if err := s.Needs(ctx, plugins.Collection, d.plugin); err != nil {
				return u, err
			}
		}
		u.limit += time.Duration(delay) * time.Second
	}
	n.forecast = cmp.Or(n.forecast, s.Forecast)
	return u, nil
}
