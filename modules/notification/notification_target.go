package notification

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed notification_target.md
var targetDoc string

type targetArgs struct {
	Name       string                   `hcl:"name,optional" pve:"name,key" doc:"Target name (default: the task's name)."`
	Type       string                   `hcl:"type,optional" pve:"type,fixed" oneof:"sendmail smtp gotify webhook" doc:"The type. Required for a new target."`
	Mailto     []string                 `hcl:"mailto,optional" pve:"mailto,array,set" doc:"The recipients' mail addresses." example:"[\"ops@example.com\"]"`
	MailtoUser []string                 `hcl:"mailto_user,optional" pve:"mailto-user,array,set" doc:"Proxmox VE users who receive mail." example:"[\"root@pam\"]"`
	From       *string                  `hcl:"from_address,optional" pve:"from-address" doc:"The sender's mail address."`
	Author     *string                  `hcl:"author,optional" pve:"author" doc:"The mail sender's name."`
	Server     string                   `hcl:"server,optional" pve:"server" doc:"SMTP relay or Gotify URL."`
	Port       *int                     `hcl:"port,optional" pve:"port" min:"1" max:"65535" doc:"SMTP port (default: 465, 587 or 25, by mode)."`
	Mode       string                   `hcl:"mode,optional" pve:"mode,unset=tls" oneof:"tls starttls insecure" doc:"SMTP encryption (default at creation: tls)."`
	Username   *string                  `hcl:"username,optional" pve:"username" doc:"For smtp: the user name."`
	Password   secret.String            `hcl:"password,optional" pve:"password" doc:"For smtp: the password."`
	Token      secret.String            `hcl:"token,optional" pve:"token" doc:"For gotify: the application's token."`
	URL        string                   `hcl:"url,optional" pve:"url" doc:"Webhook URL. Its path may use templates."`
	Method     string                   `hcl:"method,optional" pve:"method" oneof:"post put get" doc:"Webhook method (default at creation: post)."`
	Headers    map[string]string        `hcl:"headers,optional" doc:"For webhook: all HTTP headers, in plain text."`
	Body       *string                  `hcl:"body,optional" pve:"body" doc:"Webhook body, as a plain-text template."`
	Secrets    map[string]secret.String `hcl:"secrets,optional" doc:"All webhook secrets, used as {{ secrets.NAME }}."`
	Comment    *string                  `hcl:"comment,optional" pve:"comment" doc:"A note."`
	Disabled   *bool                    `hcl:"disabled,optional" pve:"disable,unset=0" doc:"Whether the target is disabled."`
	SendTest   bool                     `hcl:"send_test,optional" doc:"Send a test message after each change."`
	object.Common
}

// Traits implements traits.Declarer.
func (*targetArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Notifications,
		Rank:          1,
		Makes:         traits.Ref{Thing: "target", In: "label|name"},
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "notifications", Files: []string{"notifications.cfg"}},
		NotInSnapshot: true,
	}
}

const endpoints = "/cluster/notifications/endpoints"

var targets = &reconcile.Collection{
	Name: "notification_target", Noun: "notification target", Path: "/cluster/notifications/targets", Key: "name",
	List: listTargets,
}

func target() module.Module {
	spec := module.Spec{Summary: "Declare where notifications are sent: mail, Gotify or a webhook", Doc: targetDoc}
	return reconcile.Define(spec, reconcile.Kind[targetArgs]{
		Natural:    reconcile.KeyOf("destination", "mailto", "mailto-user", "server", "url"),
		Collection: targets, Protected: builtin, ReadOnly: []string{"origin"},
		Known: []string{"delete,array", "header,array,set", "secret,array,secret"},
		Wants: func(a targetArgs, o object.Object) []object.Object { return []object.Object{a.complete(o)} },
		Holds: holdsSecret, Check: checkTarget, Calls: targetCalls, Omit: omitFromWebhook, Import: importHeaders,
		Describe: func(a targetArgs, step reconcile.Step, c *module.Change) {
			maskCredentials(c.Before)
			if a.SendTest && step.Action != module.Delete {
				c.Summary += ", and send a test message"
			}
		},
		Stores: map[string]func(string) transport.Command{"password": lacksPassword}, After: sendTest,
	})
}

// listTargets reads the targets of all types, with the text of webhooks decoded.
func listTargets(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	var index []object.Values
	if err := s.Get(ctx, "/cluster/notifications/targets", nil, &index); err != nil || len(index) == 0 {
		return nil, err
	}
	// Only a single read has the digest, which is that of the whole file. It must not be newer than the lists.
	var first object.Values
	if err := s.Get(ctx, api.Join(endpoints, index[0]["type"], index[0]["name"]), nil, &first); err != nil {
		return nil, err
	}
	all := object.Objects{}
	for _, entry := range index {
		if all[entry["name"]] != nil {
			continue
		}
		var list []object.Values
		if err := s.Get(ctx, api.Join(endpoints, entry["type"]), nil, &list); err != nil {
			return nil, err
		}
		for _, values := range list {
			values["type"], values["digest"] = entry["type"], first["digest"]
			decodeWebhook(values)
			all[values["name"]] = values
		}
	}
	return all, nil
}

// targetCalls sends a call to the path of the target's type.
func targetCalls(step reconcile.Step, c api.Call) []api.Call {
	kind := cmp.Or(step.Have["type"], step.Want.Values["type"])
	c.Params.Del("type")
	c.Path = api.Join(endpoints, kind)
	if step.Action != module.Create {
		c.Path = api.Join(c.Path, step.Want.Key)
	} else if kind == "webhook" && !c.Params.Has("method") {
		c.Params.Set("method", "post")
	}
	encodeWebhook(c.Params)
	return []api.Call{c}
}

// compareSecret exits with 0 if the values of key $2 in section $1 are the lines of its input, and with 1 if not.
//
//nolint:gosec // a script, not a secret
const compareSecret = `file=/etc/pve/priv/notifications.cfg
want=$(sort)
[ -e $file ] || file=/dev/null
have=$(timeout 10 sed -n "/^[a-z]*: *$1 *\$/,/^[[:space:]]*\$/s/^[[:space:]]\{1,\}$2[[:space:]]\{1,\}//p" $file) || exit 2
[ "$(printf '%s\n' "$have" | sort)" = "$want" ]`

func holdsSecret(ctx context.Context, s *reconcile.Session, step reconcile.Step, name string, values []secret.String) (bool, error) {
	return HoldsSecret(ctx, s, step.Want.Key, name, values)
}

// HoldsSecret reports whether a secret of a notification target has these values. The stored values stay on the node.
func HoldsSecret(ctx context.Context, s *reconcile.Session, target, name string, values []secret.String) (bool, error) {
	c := transport.Command{Script: compareSecret, Argv: []string{target, name}}
	for _, value := range values {
		c.Stdin = append(c.Stdin, value.Reveal()+"\n"...)
	}
	r, err := s.Conn.Run(ctx, c)
	if err == nil && r.Exit > 1 {
		err = fmt.Errorf("%s: %w", s.Node, r.Err(c))
	}
	return r.Exit == 0, err
}

func lacksPassword(key string) transport.Command {
	return transport.Command{Script: compareSecret, Argv: []string{key, "password"}}
}

func sendTest(ctx context.Context, s *reconcile.Session, a targetArgs, step reconcile.Step, _ json.RawMessage) error {
	if !a.SendTest || step.Action == module.Delete {
		return nil
	}
	c := api.Call{Method: http.MethodPost, Path: api.Join(targets.Path, step.Want.Key, "test")}
	if err := s.Do(ctx, c, nil); err != nil {
		return fmt.Errorf("the target is saved, but its test message failed: %w; to repeat the test: pvesh create %s", err, c.Path)
	}
	return nil
}

// usedBy names the matchers that send to a target when the earlier tasks of the plan are done.
func usedBy(target string, existing object.Objects, earlier forecast.Earlier) (names []string) {
	sendsTo := map[string]string{}
	for name, values := range existing {
		sendsTo[name] = values["target"]
	}
	for c, fields := range forecast.Each[forecast.Fields](earlier) {
		changed, _ := forecast.Value[forecast.Object](c)
		if list, set := fields["target"]; changed.Kind == matchers.Name && (set || c.Action == module.Delete) {
			sendsTo[changed.Key] = list
		}
	}
	for name, list := range sendsTo {
		if slices.Contains(object.Field{}.Elements(list), target) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
