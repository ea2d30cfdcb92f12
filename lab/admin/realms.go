package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

var realmName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]+$`)

// realms is /access/domains (libpve-access-control 9.1.1). Every server that answers accepts a bind.
func realms(node *cluster.Node) pvetool.Collection {
	with := func(required, texts string, more options) options {
		all := options{"default": flag, "comment": {}}
		for name := range strings.FieldsSeq(required + " " + texts) {
			all[name] = pvetool.Option{Required: slices.Contains(strings.Fields(required), name)}
		}
		maps.Copy(all, more)
		return all
	}
	const texts = "server2 base_dn user_attr bind_dn tfa sslversion capath cert certkey filter sync_attributes user_classes " +
		"group_dn group_name_attr group_filter group_classes sync-defaults-options"
	directory := options{"port": number, "secure": flag, "verify": flag, "case-sensitive": flag, "password": {Secret: true},
		"mode": {Check: pvetool.OneOf("ldap", "ldaps", "ldap+starttls")}}
	return pvetool.Collection{
		Path: "/access/domains", Key: "realm", File: "/etc/pve/domains.cfg", Delete: true, Digest: true, ShowDigest: true,
		KeyCheck: func(id string) string {
			if !realmName.MatchString(id) {
				return "invalid format - value does not look like a valid realm"
			}
			return ""
		},
		Types: map[string]options{
			"pam": with("", "tfa", nil), "pve": with("", "tfa", nil),
			"ldap": with("server1 base_dn user_attr", texts, directory), "ad": with("server1 domain", texts, directory),
			"openid": with("issuer-url client-id", "client-key groups-claim prompt scopes acr-values audiences", options{
				"username-claim": {Fixed: true}, "autocreate": flag, "groups-autocreate": flag, "groups-overwrite": flag, "query-userinfo": flag}),
		},
		Builtin: []pvetool.Section{
			{Type: "pam", ID: "pam", Values: map[string]string{"comment": "Linux PAM standard authentication"}},
			{Type: "pve", ID: "pve", Values: map[string]string{"comment": "Proxmox VE authentication server"}},
		},
		Secrets:    pvetool.SecretStore{Files: map[string]string{"password": "/etc/pve/priv/realm/%s.pw"}}, //nolint:gosec // a path
		Parameters: map[string]options{"create": {"check-connection": flag}, "set": {"check-connection": flag}},
		Check: func(_ context.Context, r pvetool.Request, e *pvetool.Edit) error {
			for _, other := range e.Others {
				if r.Options.Is("default") {
					delete(other.Values, "default")
				}
			}
			if r.Options.Is("check-connection") && !answers(node, e.New.Values["server1"]) {
				return errors.New("Connection refused") // Proxmox's words
			}
			return nil
		},
		Show: func(_ pvetool.Request, o pvetool.Object, list bool) {
			maps.DeleteFunc(o, func(name string, _ any) bool {
				return list && !slices.Contains([]string{"realm", "type", "comment", "default"}, name) || !list && name == "realm"
			})
		},
		Refuse: func(verb, id string) error {
			return fmt.Errorf("domain '%s' %s", id, map[bool]string{true: "already exists", false: "does not exist"}[verb == "create"])
		},
		Failed: map[string]string{"create": "add auth server failed", "set": "update auth server failed", "delete": "delete auth server failed"},
	}
}
