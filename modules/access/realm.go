package access

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed realm.md
var realmDoc string

type realmArgs struct {
	ID      string  `hcl:"id,optional" pve:"realm,key" doc:"The realm's name. Defaults to the task's name."`
	Type    string  `hcl:"type,optional" pve:"type,fixed" oneof:"ldap ad openid" doc:"The type. Required for a new realm."`
	Comment *string `hcl:"comment,optional" pve:"comment" doc:"The text on the login page."`
	Default *bool   `hcl:"default,optional" pve:"default,unset=0" doc:"Whether the login page preselects this realm."`

	Server   string                   `hcl:"server,optional" pve:"server1" doc:"LDAP, AD: the server's name or address."`
	Fallback *string                  `hcl:"fallback_server,optional" pve:"server2" doc:"LDAP, AD: a second server."`
	Port     *int                     `hcl:"port,optional" pve:"port" min:"1" max:"65535" doc:"LDAP, AD: the port."`
	Mode     string                   `hcl:"mode,optional" pve:"mode,unset=ldap" oneof:"ldap ldaps ldap+starttls" doc:"LDAP, AD: the protocol (default at creation: TLS that suits the port)."`
	Verify   *bool                    `hcl:"verify,optional" pve:"verify,unset=0" doc:"LDAP, AD: whether to verify the server's certificate (default at creation with TLS: true)."`
	Domain   string                   `hcl:"domain,optional" pve:"domain" doc:"AD: the domain."`
	BaseDN   string                   `hcl:"base_dn,optional" pve:"base_dn" doc:"LDAP, AD: the base DN for user searches."`
	UserAttr string                   `hcl:"user_attr,optional" pve:"user_attr" doc:"LDAP, AD: the attribute with the user's name."`
	BindDN   *string                  `hcl:"bind_dn,optional" pve:"bind_dn" doc:"LDAP, AD: the account for searches."`
	Password secret.String            `hcl:"password,optional" pve:"password,raw" doc:"LDAP, AD: the password of bind_dn."`
	Sync     map[string]config.Scalar `hcl:"sync_defaults,optional" pve:"sync-defaults-options,props" doc:"LDAP, AD: the default sync options." example:"{ scope = \"both\" }"`
	Check    bool                     `hcl:"check_connection,optional" default:"false" doc:"LDAP, AD: test the login after each change."`

	Issuer     string        `hcl:"issuer_url,optional" pve:"issuer-url" doc:"OpenID: the issuer URL of the identity provider."`
	ClientID   string        `hcl:"client_id,optional" pve:"client-id" doc:"OpenID: the client's ID."`
	ClientKey  secret.String `hcl:"client_key,optional" pve:"client-key" doc:"OpenID: the client's secret."`
	Claim      string        `hcl:"username_claim,optional" pve:"username-claim,fixed" doc:"OpenID: the claim with the user's name."`
	Autocreate *bool         `hcl:"autocreate,optional" pve:"autocreate,unset=0" doc:"OpenID: create users at their first login."`

	KeepUsers bool `hcl:"keep_users,optional" default:"false" doc:"Remove a realm with users, which locks them out."`
	Guard
	object.Common
}

// Traits implements traits.Declarer.
func (*realmArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          6,
		Makes:         traits.Ref{Thing: "realm", In: "label|id"},
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "access", Files: []string{"domains.cfg"}},
		NotInSnapshot: true,
	}
}

var realmName = lazy.Compile(`^[A-Za-z][A-Za-z0-9._-]{1,31}$`)

func (a *realmArgs) ValidateTask(name string) error {
	name = cmp.Or(a.ID, name)
	if !realmName.MatchString(name) {
		return fmt.Errorf("%q is not a valid name for a realm: use a letter, then 1 to 31 letters, digits, dots, - and _", name)
	}
	return nil
}

// realmTypes are the parameters that each type requires, and those of the arguments above that it lacks.
var realmTypes = map[string]struct{ requires, lacks string }{
	"ldap":   {"server1 base_dn user_attr", "domain " + openIDOnly},
	"ad":     {"server1 domain", openIDOnly},
	"openid": {"issuer-url client-id", directoryOnly},
	"pam":    {"", directoryOnly + " " + openIDOnly},
	"pve":    {"", directoryOnly + " " + openIDOnly},
}

const (
	openIDOnly    = "issuer-url client-id client-key username-claim autocreate"
	directoryOnly = "server1 server2 port mode verify domain base_dn user_attr bind_dn password sync-defaults-options"
)

var realmOptions = []string{"case-sensitive,flag,unset=1", "query-userinfo,flag,unset=1"}

func realm() module.Module {
	spec := module.Spec{Summary: "Declare login by LDAP, Active Directory or OpenID (SSO)", Doc: realmDoc}
	return reconcile.Define(spec, reconcile.Kind[realmArgs]{
		Natural:    reconcile.KeyOf("directory", "server1", "base_dn", "domain", "issuer-url", "client-id"),
		Collection: realms, ReadOnly: []string{"plugin"}, Lost: "its secret",
		Known: realmOptions, Diff: diffRealm, Omit: omitSecure, Import: importProtection,
		Describe: describeProtection, Calls: callsWithProtection,
		Stores:    map[string]func(string) transport.Command{"password": lacksBindPassword},
		Protected: func(id string, _ object.Values) bool { return id == "pam" || id == "pve" },
		Holds: func(ctx context.Context, s *reconcile.Session, step reconcile.Step, name string, v []secret.String) (bool, error) {
			if name == "client-key" { // the API returns it
				return step.Have[name] == strings.TrimSpace(v[0].Reveal()), nil
			}
			return s.FileHolds(ctx, bindPasswordFile(step.Want.Key), v[0])
		},
		Check: checkRealm, Review: keepAdministrators[realmArgs], After: bindToRealm,
	})
}

func bindPasswordFile(realm string) string { return "/etc/pve/priv/realm/" + realm + ".pw" }

func lacksBindPassword(realm string) transport.Command {
	return transport.Command{Argv: []string{"timeout", "10", "test", "!", "-e", bindPasswordFile(realm)}}
}

func checkRealm(ctx context.Context, s *reconcile.Session, a realmArgs, step reconcile.Step) error {
	if step.Action == module.Delete && !a.KeepUsers {
		left, err := foresee(ctx, s, users)
		ids := slices.DeleteFunc(slices.Sorted(maps.Keys(left[users.Name])), func(id string) bool { return realmOf(id) != step.Want.Key })
		if err != nil || len(ids) == 0 {
			return err
		}
		return overridable(s.Refuse(fmt.Sprintf("the realm has users (%d), such as %s", len(ids), ids[0]), "a realm without users",
			"remove the users in an earlier task"), permit.Set("keep_users", true))
	}
	if step.Want.Absent {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(step.Want.Values)) {
		if strings.ContainsAny(step.Want.Values[name], "\r\n") {
			return s.Refuse(name+" has a line break", "a single line", "remove the line break")
		}
	}
	values := object.Values{}
	maps.Copy(values, step.Have)
	maps.Copy(values, step.Want.Values)
	kind, known := realmTypes[values["type"]]
	if !known {
		return s.Refuse("the realm does not exist, and the task does not specify a type", "a type", `add type = "ldap", "ad" or "openid"`)
	}
	for name := range strings.FieldsSeq(kind.requires) {
		if values[name] == "" {
			return s.Refuse(name+" is not set", "all parameters that type "+values["type"]+" requires: "+kind.requires, "add the missing argument")
		}
	}
	for name := range strings.FieldsSeq(kind.lacks) {
		if step.Want.Values[name] != "" || step.Want.Secrets[name] != nil {
			return s.Refuse("type "+values["type"]+" has no parameter "+name, "only parameters of the realm's type", "remove the argument")
		}
	}
	return nil
}

// bindToRealm checks in a call of its own: a write whose check fails would have replaced the password all the same.
func bindToRealm(ctx context.Context, s *reconcile.Session, a realmArgs, step reconcile.Step, _ json.RawMessage) error {
	if !a.Check || step.Want.Absent {
		return nil
	}
	have, err := s.Find(ctx, realms, step.Want.Key)
	if err != nil || have["server1"] == "" {
		return err
	}
	check := url.Values{"server1": {have["server1"]}, "check-connection": {"1"}}
	if err := s.Do(ctx, api.Call{Method: http.MethodPut, Path: api.Join(realms.Path, step.Want.Key), Params: check}, nil); err != nil {
		return fmt.Errorf("realm %s is stored, but the test login (bind) to its server failed: %w", step.Want.Key, err)
	}
	return nil
}
