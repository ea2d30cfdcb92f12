package admin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// aclPaths may be granted on, whether or not their object exists.
var aclPaths = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(strings.ReplaceAll(`^/(|access(/(groups|realm)(/N)?)?|(nodes|storage)(/N)?|pool(/N){0,3}|`+
		`vms(/[1-9]\d\d+)?|mapping(/N){0,2}|sdn(/zones(/N(/N(/[1-9]\d{0,3})?)?)?|`+
		`/(controllers|dns|fabrics|ipams|prefix-lists|route-maps)(/N)?)?)$`, "N", `[\w.-]+`))
})

func (a access) addACL() {
	a.read("acl list", "/access/acl", "path roleid type ugid propagate", nil, listACL)
	a.write("acl modify", "set /access/acl path roles", "ACL update",
		options{"path": {}, "roles": {}, "users": {}, "groups": {}, "tokens": {}, "propagate": flag, "delete": flag}, updateACL)
	remove := a.commands["acl modify"]
	remove.Fixed = []string{"--delete=1"}
	a.commands["acl delete"] = remove
}

func listACL(c call) (any, error) {
	out := []pvetool.Object{}
	for _, e := range c.config["acl"] {
		o := e.object("propagate", "path roleid")
		o["type"], o["ugid"] = "user", e["ugid"]
		if group, ok := strings.CutPrefix(e["ugid"], "@"); ok {
			o["type"], o["ugid"] = "group", group
		} else if isToken(e["ugid"]) {
			o["type"] = "token"
		}
		out = append(out, o)
	}
	return out, nil
}

func isToken(subject string) bool {
	return strings.LastIndex(subject, "!") > strings.LastIndex(subject, "@")
}

func normalPath(path string) string {
	return "/" + strings.Join(strings.FieldsFunc(path, func(r rune) bool { return r == '/' }), "/")
}

func updateACL(c call) (any, error) {
	if c.get("users")+c.get("groups")+c.get("tokens") == "" {
		return nil, pvetool.Invalid("users", "either 'users', 'groups' or 'tokens' is required.")
	}
	path := normalPath(c.get("path"))
	if c.get("path") == "" || !c.Options.Is("delete") && !aclPaths().MatchString(path) {
		return nil, pvetool.Invalid("path", "invalid ACL path '"+c.get("path")+"'")
	}
	var subjects []string
	for _, s := range []struct{ kind, mark string }{{"group", "@"}, {"user", ""}, {"token", ""}} {
		for _, id := range splitList(c.get(s.kind + "s")) {
			if c.config.find(s.kind, id) == nil {
				return nil, absent(s.kind, id)
			}
			subjects = append(subjects, s.mark+id)
		}
	}
	roles := c.roles()
	for _, role := range splitList(c.get("roles")) {
		if _, exists := roles[role]; !exists {
			return nil, absent("role", role)
		}
		for _, subject := range subjects {
			c.config["acl"] = slices.DeleteFunc(c.config["acl"], func(e entry) bool {
				return e["path"] == path && e["ugid"] == subject && e["roleid"] == role
			})
			if !c.Options.Is("delete") && subject != "root@pam" {
				c.config["acl"] = append(c.config["acl"],
					entry{"propagate": cmp.Or(c.get("propagate"), "1"), "path": path, "ugid": subject, "roleid": role})
			}
		}
	}
	return nil, nil
}
