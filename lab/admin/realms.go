package admin

import "github.com/pxrun/pxrun/lab/pvetool"

// realms is /access/domains, with the two realms that always exist.
func realms() pvetool.Collection {
	return pvetool.Collection{
		Path: "/access/domains", Key: "realm", File: "/etc/pve/domains.cfg",
		Types:   map[string]options{"pam": {"comment": {}}, "pve": {"comment": {}}},
		Builtin: []pvetool.Section{{Type: "pam", ID: "pam"}, {Type: "pve", ID: "pve"}},
	}
}
