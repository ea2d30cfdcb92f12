package access

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// tokenFile has the secrets of all tokens. Outputs and files are filled from it, so a run may end at any point.
const tokenFile = "/etc/pve/priv/token.cfg" //nolint:gosec // a path

// readSecret fetches the secret of one token, and has it masked from then on.
func readSecret(ctx context.Context, s *reconcile.Session, id string) (secret.String, error) {
	out, err := read(ctx, s, "the secret of "+id, transport.Command{Argv: []string{id}, Script: `
while read -r id value; do
	if [ "$id" = "$1" ]; then echo "$value"; fi
done <` + tokenFile})
	if err == nil && out == "" {
		err = fmt.Errorf("%s: %s has no secret for %s: remove the token and add it again", s.Node, tokenFile, id)
	}
	value := secret.New(out)
	if known := s.Target.Output().Secrets(); known != nil && err == nil {
		known.Add(value)
	}
	return value, err
}

func fingerprint(value secret.String) string {
	sum := sha256.Sum256([]byte(value.Reveal()))
	return fmt.Sprintf("%x", sum[:4])
}

// planSecret adds the changes of the secret and its file to those of the token.
func planSecret(ctx context.Context, s *reconcile.Session, a tokenArgs, changes []module.Change) ([]module.Change, error) {
	if a.SecretFile == "" && a.Rotate == "" {
		return changes, nil
	}
	have, err := s.Find(ctx, tokens, a.ID)
	var current secret.String // empty for a token that is still to be made
	if err == nil && have != nil && !slices.ContainsFunc(changes, func(c module.Change) bool { return c.Action == module.Create }) {
		current, err = readSecret(ctx, s, a.ID)
	}
	if err != nil {
		return nil, err
	}
	if a.Ensure == "absent" {
		return append(planFileRemoval(s, a, current), changes...), nil
	}
	rotation, err := planRotation(ctx, s, a, current)
	if err != nil {
		return nil, err
	}
	file, err := planFile(s, a, current, len(rotation) > 0)
	return slices.Concat(changes, rotation, file), err
}

var fingerprintForm = lazy.Compile(`^[0-9a-f]{8,64}$`)

// planRotation replaces the secret that the task names. The new one has another fingerprint, so this happens once.
func planRotation(ctx context.Context, s *reconcile.Session, a tokenArgs, current secret.String) ([]module.Change, error) {
	switch named := strings.ToLower(a.Rotate); {
	case named == "":
		return nil, nil
	case !fingerprintForm.MatchString(named):
		fix := "remove the argument \"rotate\": the token is new"
		if !current.Empty() {
			fix = fmt.Sprintf("to replace the current secret, set rotate = %q", fingerprint(current))
		}
		return nil, s.Refuse("the value of \"rotate\" is not the fingerprint of a secret",
			"the fingerprint of the secret to replace, so that it is replaced only once", fix)
	case current.Empty() || !strings.HasPrefix(named, fingerprint(current)):
		return nil, nil
	}
	version, err := read(ctx, s, "the version of libpve-access-control", transport.Command{
		Argv: []string{"dpkg-query", "-W", "-f", "${Version}", "libpve-access-control"},
	})
	if err != nil {
		return nil, err
	}
	node, how, inPlace := s.Node, "", pve.CompareVersions(version, "9.1.0") >= 0
	if !inPlace {
		how = ", by recreating the token with its options and ACL entries"
	}
	return []module.Change{{
		ID: "api_token_secret/" + a.ID, Host: node, Action: module.Update, Risk: module.RiskDestructive, Setting: true,
		Summary: "replace the secret of API token " + a.ID + how, Predicted: s.Forecast,
		Final: "the loss of the current secret of API token " + a.ID,
		Apply: func(ctx context.Context, t module.Target) error {
			s, err := reconcile.OpenOn(ctx, t, node, "API token "+a.ID)
			if err != nil {
				return err
			}
			return rotate(ctx, s, a, current, inPlace)
		},
	}}, nil
}

func rotate(ctx context.Context, s *reconcile.Session, a tokenArgs, current secret.String, inPlace bool) error {
	calls := []api.Call{{Method: http.MethodPut, Path: tokenPath(a.ID), Params: url.Values{"regenerate": {"1"}}, SecretAnswer: true}}
	if !inPlace {
		st, err := foresee(ctx, s, tokens, acls)
		if err != nil {
			return err
		}
		calls = remake(a.ID, st)
	}
	// If the run ends after the first call, the next one would not recognise the old secret in the file.
	if err := removeFile(a, current); err != nil {
		return err
	}
	var made json.RawMessage
	for i, call := range calls {
		var answer json.RawMessage
		if err := s.Do(ctx, call, &answer); err != nil {
			left := lists.Map(calls[i:], func(c api.Call) string { return c.String() + "?" + c.Params.Encode() })
			return fmt.Errorf("%w; not done: %s", err, strings.Join(left, ", "))
		}
		if call.SecretAnswer {
			made = answer
		}
	}
	return keepUnreadable(ctx, s, a, reconcile.Step{}, made)
}

// remake returns the calls that remove a token and add it again as it was.
func remake(id string, st state) []api.Call {
	options := url.Values{}
	for name, value := range st[tokens.Name][id] {
		options.Set(name, value)
	}
	sendExpiry(options)
	calls := []api.Call{
		{Method: http.MethodDelete, Path: tokenPath(id)},
		{Method: http.MethodPost, Path: tokenPath(id), Params: options, SecretAnswer: true},
	}
	for _, key := range st.grantsOfToken(id) {
		calls = append(calls, parseGrant(key).call("propagate", st[acls.Name][key]["propagate"]))
	}
	return calls
}
