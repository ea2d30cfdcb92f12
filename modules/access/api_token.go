package access

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

//go:embed api_token.md
var apiTokenDoc string

type tokenArgs struct {
	ID          string      `hcl:"id" pve:"tokenid,key" doc:"The token's full ID, in the form USER@REALM!NAME." example:"\"ann@pve!ci\""`
	Comment     *string     `hcl:"comment,optional" pve:"comment" doc:"A description."`
	Expires     *string     `hcl:"expires,optional" also:"0=never" pve:"expire,unset=never" doc:"A date (00:00 UTC), RFC 3339 time, or \"never\"." example:"\"2030-01-31\""`
	Separated   *bool       `hcl:"privilege_separation,optional" pve:"privsep,unset=1" doc:"Whether the token needs its own ACL entries (default at creation: true). If false, it has all rights of its user."`
	SecretFile  schema.Path `hcl:"secret_file,optional" local:"written" doc:"Local file for the secret, with mode 0600."`
	ReplaceFile bool        `hcl:"replace_file,optional" doc:"Overwrite a secret_file that has other content."`
	Rotate      string      `hcl:"rotate,optional" doc:"Fingerprint of the secret to replace." example:"\"3fa9c1d2\""`
	object.Presence
}

// Traits implements traits.Declarer.
func (*tokenArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          5,
		Makes:         traits.Ref{Thing: "token", In: "label|id"},
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "access"},
		NotInSnapshot: true,
	}
}

type tokenOutputs struct {
	ID          string        `hcl:"id" doc:"The token's full ID, in the form USER@REALM!NAME."`
	Secret      secret.String `hcl:"secret" doc:"The secret, if the token exists."`
	Fingerprint string        `hcl:"fingerprint" doc:"The first eight digits of the secret's SHA-256."`
}

var tokenID = lazy.Compile(`^(.+)!([A-Za-z][A-Za-z0-9._-]+)$`)

func checkTokenID(id string) error {
	parts := tokenID.FindStringSubmatch(id)
	if parts == nil {
		return fmt.Errorf("%q is not an API token: write USER@REALM!NAME, where NAME is a letter followed by "+
			"letters, digits, dots, hyphens or underscores", id)
	}
	return checkUserID(parts[1])
}

func splitToken(id string) (user, name string) {
	i := strings.LastIndexByte(id, '!')
	return id[:i], id[i+1:]
}

func tokenPath(id string) string {
	user, name := splitToken(id)
	return api.Join(usersPath, user, "token", name)
}

func (a *tokenArgs) Validate() error {
	return errors.Join(schema.At("id", checkTokenID(a.ID)), checkText("comment", a.Comment), checkExpiry(a.Expires))
}

func apiToken() module.Module {
	spec := module.Spec{Summary: "Declare an API token, and deliver its secret", Doc: apiTokenDoc}
	p := reconcile.NewPlanner(tokenKind())
	return reconcile.DefineWith(spec, p, module.Funcs[tokenArgs, tokenOutputs]{
		Known: func(_ module.Target, a tokenArgs) tokenOutputs { return tokenOutputs{ID: a.ID} },
		Read: func(ctx context.Context, t module.Target, a tokenArgs) (tokenOutputs, error) {
			s, err := p.Open(ctx, t)
			if err != nil || a.Ensure == "absent" {
				return tokenOutputs{ID: a.ID, Secret: secret.New("")}, err
			}
			value, err := readSecret(ctx, s, a.ID)
			return tokenOutputs{ID: a.ID, Secret: value, Fingerprint: fingerprint(value)}, err
		},
	})
}

func tokenKind() reconcile.Kind[tokenArgs] {
	return reconcile.Kind[tokenArgs]{
		Collection: tokens, CreateAtItem: true, EmptyClears: true, Lost: "its secret and ACL entries",
		Wants: normalExpiry[tokenArgs], Check: checkToken, Review: planSecret, After: keepUnreadable,
		Import: alsoUnset(object.Arg{Name: "privilege_separation", Value: cty.True}, neverExpires),
		Calls: func(step reconcile.Step, usual api.Call) []api.Call {
			usual.Path, usual.SecretAnswer = tokenPath(step.Want.Key), true
			sendExpiry(usual.Params)
			return []api.Call{usual}
		},
	}
}

func listTokens(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	var list []struct {
		User   string          `json:"userid"`
		Tokens []object.Values `json:"tokens"`
	}
	err := s.Get(ctx, usersPath, url.Values{"full": {"1"}}, &list)
	all := object.Objects{}
	for _, user := range list {
		for _, t := range user.Tokens {
			all[user.User+"!"+t["tokenid"]] = listedExpiry(object.Values{"comment": t["comment"], "expire": t["expire"], "privsep": t["privsep"]})
		}
	}
	return all, err
}

func checkToken(ctx context.Context, s *reconcile.Session, a tokenArgs, step reconcile.Step) error {
	if err := refuseNonASCII(s, step); err != nil || step.Want.Absent {
		return err
	}
	if err := refuseExpired(s, step); err != nil {
		return err
	}
	if err := checkTokenPolicy(ctx, s, step); err != nil {
		return err
	}
	isSeparated := cmp.Or(step.Want.Values["privsep"], step.Have["privsep"]) != "0"
	if isSeparated && !s.Target.Performing() {
		if err := warnOfNoRights(ctx, s, a.ID); err != nil {
			return err
		}
	}
	user, _ := splitToken(a.ID)
	return s.Needs(ctx, users, user)
}

// warnOfNoRights is silent if the token has an ACL entry, or any task of the runbook grants it one.
func warnOfNoRights(ctx context.Context, s *reconcile.Session, id string) error {
	for _, grant := range depends.Declared[*aclArgs](s.Target) {
		mayName := slices.Contains(grant.Tokens, id) || slices.Contains(grant.Tokens, "") // "" is an output that is not known yet
		if mayName && grant.Ensure != "absent" {
			return nil
		}
	}
	st, err := foresee(ctx, s, acls)
	if err != nil || len(st.grantsOfToken(id)) > 0 {
		return err
	}
	s.Target.Warn(s.Node, "API token "+id+" has privilege separation and no ACL entry: it has no rights until an acl task grants it a role")
	return nil
}

// keepUnreadable saves a new secret with the run if the node's file does not have it in clear: it is shown only once.
func keepUnreadable(ctx context.Context, s *reconcile.Session, a tokenArgs, _ reconcile.Step, answer json.RawMessage) error {
	var made struct{ Value string }
	if json.Unmarshal(answer, &made) != nil || made.Value == "" {
		return nil //nolint:nilerr // only an answer with a new secret matters
	}
	stored, err := readSecret(ctx, s, a.ID)
	if err == nil && stored.Reveal() != made.Value {
		err = fmt.Errorf("%s: %s contains a different secret for %s than the API returned", s.Node, tokenFile, a.ID)
	}
	if err != nil {
		s.Target.Keep(a.ID, secret.New(made.Value))
		return fmt.Errorf(`%w; the secret is in the folder "kept" of this run`, err)
	}
	return nil
}
