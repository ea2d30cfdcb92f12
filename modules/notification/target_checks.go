package notification

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// targetTypes are the parameters of each type: those that it cannot be without, and the others.
var targetTypes = map[string]struct{ required, optional []string }{
	"sendmail": {nil, []string{"mailto", "mailto-user", "from-address", "author"}},
	"smtp": {
		[]string{"server", "from-address"},
		[]string{"mailto", "mailto-user", "author", "port", "mode", "username", "password"},
	},
	"gotify":  {[]string{"server", "token"}, nil},
	"webhook": {[]string{"url"}, []string{"method", "header", "body", "secret"}},
}

var (
	targetFields = append(object.FieldsOf[targetArgs](),
		object.Field{Name: "header", Arg: "headers", Array: true}, object.Field{Name: "secret", Arg: "secrets", Secret: true})

	recipient = format{lazy.Compile(`^[\w+~-]+(\.[\w+~-]+)*(@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*)?$`), "one mail address"}
	short     = format{lazy.Compile(`^.{2,64}$`), "2 to 64 characters long"}
	userID    = format{lazy.Compile(`^[^\s:/]+@[A-Za-z][\w.-]+$`), "a user with a realm, such as root@pam"}
	sender    = format{lazy.Compile(`^[^\s@]+@[^\s@]+$`), "a mail address"}
	httpURL   = format{
		lazy.Compile(`^https?://(` + hostName + `|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?(/.*)?$`),
		"a URL like https://HOST/PATH (templates and a query may appear only in the PATH part)",
	}
	headerName = format{lazy.Compile(`^[\w!#$%&'*+.^|~-]+$`), "the name of a header"}
	secretName = format{lazy.Compile(`^[\w-]+$`), "a name of letters, digits, - and _"}
	secretUse  = lazy.Compile(`\{\{[^}]*\bsecrets\.([\w-]+)`)
)

// users are the names of the cluster's users.
var users = &reconcile.Collection{
	Name: "user", Noun: "user",
	List: func(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
		return s.List(ctx, &reconcile.Collection{Name: "recipient", Path: "/access/users", Key: "userid"})
	},
}

// ValidateTask checks the task's name where it is that of the target.
func (a *targetArgs) ValidateTask(task string) error { return checkName(a.Name, task, maxName) }

// Validate checks what needs no cluster.
func (a *targetArgs) Validate() error {
	o, err := targetFields.Want(*a)
	for _, name := range []string{"token", "mode", "method", "type"} {
		if slices.Contains(a.Remove, name) {
			err = schema.At("remove", fmt.Errorf("%s cannot be removed", name))
		}
	}
	for name, value := range a.Headers {
		if name == "" || strings.TrimSpace(value) == "" || strings.ContainsFunc(value, unicode.IsControl) {
			err = schema.At("headers", errors.New("each header needs a name and a single-line value"))
		}
	}
	return cmp.Or(err, checkLines(targetFields, o.Values, "body"),
		schema.At("mailto", cmp.Or(recipient.check(a.Mailto...), short.check(a.Mailto...))),
		schema.At("mailto_user", cmp.Or(userID.check(a.MailtoUser...), short.check(a.MailtoUser...))),
		schema.At("headers", headerName.check(slices.Sorted(maps.Keys(a.Headers))...)),
		schema.At("secrets", secretName.check(slices.Sorted(maps.Keys(a.Secrets))...)))
}

func checkTarget(ctx context.Context, s *reconcile.Session, a targetArgs, step reconcile.Step) error {
	if err := checkEntry(ctx, s, step, matchers); err != nil || step.Action == "" {
		return err
	}
	if step.Action == module.Delete {
		existing, err := s.List(ctx, matchers)
		if names := usedBy(step.Want.Key, existing, forecast.Of(s.Target)); names != nil {
			return s.Refuse("matchers still send to it: "+strings.Join(names, ", "), "a target that no matcher uses",
				"change or remove these matchers in an earlier task")
		}
		return err
	}
	if earlier := s.Planned(targets, step.Want.Key); earlier != nil && earlier.Action != module.Delete {
		return nil // judged when the earlier task is done
	}
	if err := targetProblem(a, step); err != nil {
		return s.Refuse(err.Error(), "a target that can send messages", "correct the task")
	}
	if slices.Contains(a.Remove, "password") && resulting(step)["username"] != "" {
		s.Target.Warn(s.Node, "notification target "+step.Want.Key+" keeps its username; to send mail without a login, also remove the username setting")
	}
	return s.Needs(ctx, users, added(step, "mailto-user")...)
}

// targetProblem judges a target as it would be after a step.
func targetProblem(a targetArgs, step reconcile.Step) error {
	v, creates := resulting(step), step.Action == module.Create
	if err := parameterProblem(v, step); err != nil {
		return err
	}
	for name, values := range step.Want.Secrets {
		if text := values[0].Reveal(); text == "" || text != strings.TrimSpace(text) || strings.ContainsFunc(text, unicode.IsControl) {
			return fmt.Errorf("%s is empty, or has a line break or leading or trailing spaces, which Proxmox VE cannot store", name)
		}
	}
	switch kind := v["type"]; {
	case kind == "gotify":
		return httpURL.check(v["server"])
	case kind == "webhook":
		return webhookProblem(a, v)
	case kind != "sendmail" && kind != "smtp":
		return nil
	case v["mailto"]+v["mailto-user"] == "":
		return errors.New("the target has no recipient in mailto or mailto_user")
	case kind == "sendmail":
		return nil
	case creates && (v["username"] == "") != (step.Want.Secrets["password"] == nil):
		return errors.New("a login needs both username and password")
	}
	return cmp.Or(host.check(v["server"]), sender.check(v["from-address"]))
}

// parameterProblem finds a parameter that is missing, or that belongs to another type.
func parameterProblem(v object.Values, step reconcile.Step) error {
	if v["type"] == "" {
		return errors.New("a new target needs the \"type\" argument")
	}
	rules, known := targetTypes[v["type"]]
	own := slices.Concat(rules.required, rules.optional, []string{"type", "comment", "disable"})
	for _, f := range targetFields {
		_, declared := step.Want.Values[f.Name]
		sent := step.Want.Secrets[f.Name] != nil
		stored := v[f.Name] != "" || f.Secret && step.Have != nil
		switch {
		case known && (declared || sent) && !slices.Contains(own, f.Name):
			return fmt.Errorf("a target of type %s has no %s", v["type"], f.Arg)
		case slices.Contains(rules.required, f.Name) && !stored && !sent:
			return fmt.Errorf("a target of type %s needs %s", v["type"], f.Arg)
		}
	}
	return nil
}

func webhookProblem(a targetArgs, v object.Values) error {
	if httpURL.check(v["url"]) != nil {
		return errors.New("url is not " + httpURL.is) // it may hold a token
	}
	for name, value := range a.Secrets {
		if value.Empty() {
			return fmt.Errorf("the secret %s is empty", name)
		}
	}
	for _, use := range secretUse.FindAllStringSubmatch(v["url"]+"\n"+v["header"]+"\n"+v["body"], -1) {
		_, defined := a.Secrets[use[1]]
		if a.Secrets == nil {
			defined = slices.Contains(lines(v["secret"]), "name="+use[1])
		}
		if !defined {
			return fmt.Errorf("a template uses secrets.%s, which is not in the argument \"secrets\"", use[1])
		}
	}
	return nil
}
