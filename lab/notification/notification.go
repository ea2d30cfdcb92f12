// Package notification simulates /cluster/notifications, and the crate proxmox-notify behind it. Nothing is
// sent: a message is an entry in the node's journal.
package notification

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const (
	root        = "/cluster/notifications"
	file        = "/etc/pve/notifications.cfg"
	privateFile = "/etc/pve/priv/notifications.cfg"
)

type options = map[string]pvetool.Option

var (
	flag, array, required = pvetool.Option{Kind: pvetool.Bool}, pvetool.Option{Array: true}, pvetool.Option{Required: true}

	types = map[string]options{
		"sendmail": {"mailto": array, "mailto-user": array, "from-address": {}, "author": {}},
		"smtp": {
			"mailto": array, "mailto-user": array, "from-address": required, "author": {}, "server": required,
			"port": {Kind: pvetool.Int}, "mode": {Check: pvetool.OneOf("insecure", "starttls", "tls")}, "username": {},
			"password": {Secret: true},
		},
		"gotify": {"server": required, "token": {Required: true, Secret: true}},
		"webhook": {
			"url": required, "method": {Required: true, Check: pvetool.OneOf("post", "put", "get")}, "header": array, "body": {},
			"secret": {Array: true, Secret: true},
		},
		"matcher": {
			"match-field": array, "match-severity": array, "match-calendar": array, "target": array, "invert-match": flag,
			"mode": {Check: pvetool.OneOf("all", "any")},
		},
	}
	builtin = []pvetool.Section{
		{Type: "sendmail", ID: "mail-to-root", Values: map[string]string{
			"comment": "Send mails to root@pam's email address", "mailto-user": "root@pam",
		}},
		{Type: "matcher", ID: "default-matcher", Values: map[string]string{
			"comment": "Route all notifications to mail-to-root", "mode": "all", "target": "mail-to-root",
		}},
	}
)

// Install adds the paths to a node.
func Install(node *cluster.Node) {
	_ = node.Machine().FS.MkdirAll(shippedTemplates, 0o755) // a failure shows when a message is sent
	for kind, own := range types {
		all := options{"comment": {}, "disable": flag}
		maps.Copy(all, own)
		c := pvetool.Collection{
			Path: root + "/endpoints/" + kind, Key: "name", File: file, Types: map[string]options{kind: all}, Builtin: builtin,
			Delete: true, Digest: true, ShowDigest: true, Check: check, Show: show, Refuse: refuse,
		}
		if kind == "matcher" {
			all["expression"] = pvetool.Option{Check: func(string) string {
				if !node.Release().Has("pve-manager", expressionsSince) {
					return "property is not defined in schema and the schema does not allow additional properties"
				}
				return ""
			}}
			c.Path = root + "/matchers"
		} else if kind != "sendmail" {
			c.Secrets.Sections = privateFile
		}
		node.AddCollection(c)
	}
	node.API().Handle(pvetool.Route{Verb: "get", Path: root + "/targets", Do: listTargets})
	node.API().Handle(pvetool.Route{
		Verb: "create", Path: root + "/targets/{name}/test",
		Do: func(_ context.Context, r pvetool.Request) (any, error) { return nil, test(node, r) },
	})
}

func refuse(verb, id string) error {
	if verb == "create" {
		return badRequest("Cannot create '%s', an entity with the same name already exists", id)
	}
	return &pvetool.StatusError{Status: http.StatusNotFound, Text: "endpoint '" + id + "' not found"}
}

func badRequest(format string, args ...any) error {
	return &pvetool.StatusError{Status: http.StatusBadRequest, Text: fmt.Sprintf(format, args...)}
}

func find(sections []pvetool.Section, id string) (pvetool.Section, bool) {
	return lists.Find(sections, func(s pvetool.Section) bool { return s.ID == id })
}

func read(r pvetool.Request) ([]pvetool.Section, error) { return readConfig(r.Proc.View()) }

func readConfig(view *vfs.View) ([]pvetool.Section, error) {
	sections, _, err := pvetool.ReadSections(view, file)
	for _, s := range builtin {
		if _, changed := find(sections, s.ID); !changed {
			sections = append(sections, s)
		}
	}
	return sections, err
}

func origin(s pvetool.Section) string {
	switch shipped, ok := find(builtin, s.ID); {
	case !ok:
		return "user-created"
	case maps.Equal(shipped.Values, s.Values):
		return "builtin"
	}
	return "modified-builtin"
}

// show adds the origin, and the names of a webhook's secrets. The files were read a moment ago.
func show(r pvetool.Request, o pvetool.Object, _ bool) {
	sections, _ := read(r)
	s, _ := find(sections, fmt.Sprint(o["name"]))
	o["origin"] = origin(s)
	private, _, _ := pvetool.ReadSections(r.Proc.View(), privateFile)
	secrets, _ := find(private, s.ID)
	names := secrets.List("secret")
	for i := range names {
		names[i], _, _ = strings.Cut(names[i], ",value=")
		o["secret"] = names
	}
}

func listTargets(_ context.Context, r pvetool.Request) (any, error) {
	sections, err := read(r)
	out := []pvetool.Object{}
	for _, s := range sections {
		if s.Type != "matcher" {
			out = append(out, pvetool.Object{"name": s.ID, "type": s.Type, "origin": origin(s)})
		}
	}
	return out, err
}

func check(_ context.Context, r pvetool.Request, e *pvetool.Edit) error {
	s := e.New
	if _, taken := find(e.Others, s.ID); taken {
		return refuse("create", s.ID)
	}
	switch {
	case e.Verb == "delete":
		for _, other := range e.Others {
			if slices.Contains(other.List("target"), s.ID) && origin(e.Old) == "user-created" {
				return badRequest("cannot delete '%s', referenced by: %s", s.ID, other.ID)
			}
		}
	case s.Type == "matcher":
		return checkMatcher(r, e)
	case s.Type == "webhook" && e.Verb == "set": // a new one is not checked
		for _, pair := range slices.Concat(r.Options.List("header"), r.Options.List("secret")) {
			name, value, _ := strings.Cut(strings.TrimPrefix(pair, "name="), ",value=")
			if _, err := base64.StdEncoding.DecodeString(value); err != nil {
				return badRequest("'%s' does not have valid base64 encoded data", name)
			}
		}
	case s.Type == "smtp" && slices.Contains(r.Options.List("delete"), "mode"):
		return errors.New("unknown variant `mode`")
	case (s.Type == "smtp" || s.Type == "sendmail") && s.Values["mailto"]+s.Values["mailto-user"] == "":
		return badRequest("must at least provide one recipient, either in mailto or in mailto-user")
	}
	return nil
}

var aroundComma = regexp.MustCompile(`\s*([,=])\s*`)

func checkMatcher(r pvetool.Request, e *pvetool.Edit) error {
	for _, name := range r.Options.List("target") {
		if s, ok := find(e.Others, name); !ok || s.Type == "matcher" {
			return &pvetool.StatusError{Status: http.StatusNotFound, Text: "endpoint '" + name + "' does not exist"}
		}
	}
	rules := e.New.List("match-field")
	for i, rule := range rules {
		_, pattern, ok := strings.Cut(rule, "=")
		if ok && strings.HasPrefix(rule, "exact:") {
			rules[i] = aroundComma.ReplaceAllString(rule, "$1")
		} else if _, err := regexp.Compile(pattern); err != nil || !ok || !strings.HasPrefix(rule, "regex:") {
			return fmt.Errorf("could not apply filter: invalid match-field statement: %s", rule)
		}
	}
	e.New.SetList("match-field", rules)
	return checkExpression(e.New)
}

// checkExpression stores an expression in a spelling of its own. It checks only that the expression is JSON.
func checkExpression(s pvetool.Section) error {
	if s.Values["expression"] == "" {
		return nil
	}
	for _, name := range []string{"invert-match", "mode", "match-field", "match-severity", "match-calendar"} {
		if s.Values[name] != "" {
			return badRequest("a matcher cannot have both an expression and %s", name)
		}
	}
	var tree any
	if err := json.Unmarshal([]byte(s.Values["expression"]), &tree); err != nil {
		return badRequest("invalid expression: %v", err)
	}
	line, err := json.Marshal(tree)
	s.Values["expression"] = string(line)
	return err
}

func test(node *cluster.Node, r pvetool.Request) error {
	sections, err := read(r)
	s, ok := find(sections, r.Path["name"])
	if err != nil || !ok || s.Type == "matcher" {
		return errors.Join(err, refuse("get", r.Path["name"]))
	}
	if !answers(node, s) {
		return fmt.Errorf("Could not test target: could not notify via endpoint(s): %s: no answer", s.ID) // Proxmox's words
	}
	node.Machine().Log(machine.Entry{Ident: "pvedaemon", Priority: 6, Text: "notified via target `" + s.ID + "`"})
	return nil
}
