package certificate

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

type accountArgs struct {
	Account     string        `hcl:"account,optional" pve:"name,key" doc:"Account name (default: the task's name)."`
	Directory   string        `hcl:"directory,optional" pve:"directory,fixed" doc:"The CA's directory URL. Required for new accounts." example:"\"https://ca.example.com/acme/directory\""`
	Contact     []string      `hcl:"contact,optional" pve:"contact,set" doc:"Email addresses. Required for new accounts."`
	AcceptTerms bool          `hcl:"accept_terms,optional" doc:"Accept the CA's terms of service."`
	EABKeyID    string        `hcl:"eab_key_id,optional" pve:"eab-kid" doc:"Key ID for external account binding."`
	EABKey      secret.String `hcl:"eab_key,optional" pve:"eab-hmac-key" doc:"The HMAC key for external account binding."`
	object.Presence
}

// registration is an account with the URL of the terms that registering it accepts.
type registration struct {
	accountArgs
	Terms string `pve:"tos_url"`
}

const accountPath = "/cluster/acme/account"

var accounts = reconcile.NewPlanner(reconcile.Kind[registration]{
	Collection: &reconcile.Collection{
		Name: "acme_account", Noun: "ACME account", Path: accountPath, Key: "name", List: listAccounts,
	},
	ReadOnly: []string{"location"},
	Lost:     "its registration at the CA",
	Diff: func(have, want object.Values) (diffs []object.Difference) {
		for _, f := range []object.Field{{Name: "contact", Set: true}, {Name: "directory", Arg: "directory"}} {
			h, w := have[f.Name], want[f.Name]
			// Some CAs do not store contacts.
			if h != "" && w != "" && !f.Same(strings.ToLower(h), strings.ToLower(w)) {
				diffs = append(diffs, object.Difference{Name: f.Name, Have: h, Want: w})
			}
		}
		return diffs
	},
	After: func(ctx context.Context, s *reconcile.Session, a registration, step reconcile.Step, _ json.RawMessage) error {
		switch name := accountRecord(step.Want.Key); step.Action {
		case module.Create:
			return applied.Created(name, a.registeredWith(nil)...).Write(ctx, s.Target, s.Node)
		case module.Delete:
			return applied.For(name).Remove(ctx, s.Target, s.Node)
		default:
			return nil
		}
	},
	Check: func(ctx context.Context, s *reconcile.Session, a registration, step reconcile.Step) error {
		switch {
		case step.Have != nil && step.Have["location"] == "":
			return s.Refuse("the account registration has not finished", "a registered account",
				"wait for the Proxmox VE task acmeregister; if that task is not running, delete /etc/pve/priv/acme/"+step.Want.Key)
		case step.Action == module.Create && (a.Directory == "" || len(a.Contact) == 0):
			return s.Refuse("the account does not exist", "an ACME directory URL and an email address, to register the account",
				"set the arguments \"directory\" and \"contact\", or correct the account name")
		case step.Have == nil || step.Want.Absent || step.Action == module.Create:
			return nil
		}
		r, err := applied.Read(ctx, s.Target, s.Node, accountRecord(step.Want.Key))
		if err == nil {
			r.Review(s.Target, "ACME account "+step.Want.Key, "", a.registeredWith(step.Have)...).WriteAfterRun(s.Target, s.Node)
		}
		return err
	},
})

func accountRecord(name string) string { return "acme-" + name }

// registeredWith are the arguments that only the registration sends. have is the account as it is, or nil.
func (a accountArgs) registeredWith(have object.Values) []applied.Argument {
	const fix = `restore the old value, or register another account by changing "account"`
	return []applied.Argument{
		{Name: "eab_key_id", Value: a.EABKeyID, Fix: fix},
		{Name: "eab_key", Value: a.EABKey.Reveal(), Secret: true, Fix: fix},
		{ // if the CA stores contacts, Diff compares them
			Name: "contact", Value: strings.Join(lists.SortedSet(a.Contact), ","), InEffect: have["contact"] != "",
			Fix: "the CA stores no contacts, so remove the argument",
		},
	}
}

func listAccounts(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	var names []struct{ Name string }
	if err := s.Get(ctx, accountPath, nil, &names); err != nil {
		return nil, err
	}
	all := object.Objects{}
	for _, entry := range names {
		var a struct {
			Directory, Location, TOS string
			Account                  struct{ Contact []string }
		}
		if err := s.Get(ctx, api.Join(accountPath, entry.Name), nil, &a); err != nil {
			return nil, err
		}
		all[entry.Name] = object.Values{
			"directory": a.Directory, "location": a.Location, "tos_url": a.TOS,
			"contact": strings.ReplaceAll(strings.Join(a.Account.Contact, ","), "mailto:", ""),
		}
	}
	return all, nil
}

// planAccount plans the account. For a new one the node asks the CA what it requires.
func planAccount(ctx context.Context, s *reconcile.Session, a accountArgs) ([]module.Change, error) {
	changes, err := accounts.Plan(ctx, s, registration{accountArgs: a})
	if err != nil || len(changes) == 0 || changes[0].Action != module.Create {
		return changes, err
	}
	var meta object.Values
	err = s.Get(ctx, "/cluster/acme/meta", url.Values{"directory": {a.Directory}}, &meta)
	switch terms := meta["termsOfService"]; {
	case err != nil && forecast.Of(s.Target).Any():
		changes[0].Predicted = "the CA is not reachable yet, but an earlier task may fix that"
		return changes, nil
	case err != nil:
		return nil, s.Refuse(fmt.Sprintf("cannot query the CA: %v", err), "an ACME directory at "+a.Directory,
			"correct the \"directory\" argument; the nodes must reach the CA and trust its TLS certificate")
	case terms != "" && !a.AcceptTerms:
		return nil, s.Refuse("the CA has terms of service: "+terms, "your agreement", "read the terms, and set accept_terms = true")
	case meta["externalAccountRequired"] == "1" && a.EABKeyID == "":
		return nil, s.Refuse("the CA requires external account binding", "credentials for the binding", "set eab_key_id and eab_key")
	default:
		return accounts.Plan(ctx, s, registration{accountArgs: a, Terms: terms})
	}
}
